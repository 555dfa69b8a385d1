package bugreport

import "regexp"

// removed is what stands where a secret was.
const removed = "[removed]"

// secrets are the forms that secrets have in settings and logs. The first group stays.
var secrets = []*regexp.Regexp{
	regexp.MustCompile(`()(?s)-----BEGIN [A-Z0-9 ]*PRIVATE KEY-----.*?(?:-----END [A-Z0-9 ]*PRIVATE KEY-----|$)`),
	regexp.MustCompile(`(\bheader[ \t]+request[ \t]+(?:set|add)[ \t]+\S+[ \t]+)(?:[^$\s][^\r\n]*|\$\w*[^\w\r\n][^\r\n]*)`), // all but one variable: servers' credentials have any name
	regexp.MustCompile(`(\bhealth[_-]header[ \t=]+\S+[ \t]+)[^\r\n]+`),
	regexp.MustCompile(`(\b(?:health|track[ \t=]+\S+)[ \t=]+(?:tcp|udp)[ \t]+)\S+`), // the text to send may be a login
	regexp.MustCompile(`(\b(?:health|track[ \t=]+\S+)[ \t=]+https?[ \t][^?\r\n]*\?)\S+`),
	regexp.MustCompile(`(\bif[ \t]+header[ \t]+\S+[ \t]+)[^\r\n]+`),
	regexp.MustCompile(`(\bdivert[ \t=]+header[ \t]+\S+[ \t]+)\S+[ \t]+[^\r\n]+`), // a text may be a token for testers
	regexp.MustCompile(`(\bno[ \t-]+divert[ \t=]+header[ \t]+\S+[ \t]+)[^\r\n]+`),
	regexp.MustCompile(`(?im)((?:proxy-)?authorization:? *|(?:set-)?cookie: *)[^\r\n]+`),
	regexp.MustCompile(`(?i)([a-z0-9_.-]*(?:passw(?:or)?d|passphrase|secret|token|api[-_]?key|auth_pass)["']?(?: *[=:] *| +)["']?)[^\s"'&,;]+`),
	regexp.MustCompile(`(?i)(\b[a-z][a-z0-9+.-]*://)[^\s/@"']+@`),
	regexp.MustCompile(`(?m)^([# \t]*\S+[ \t]+(?:read|operate|all)[ \t]+)\S{20,}`), // a line of control_tokens
	regexp.MustCompile(`()\b[0-9a-fA-F]{64}\b`),                                    // a cluster's key
	regexp.MustCompile(`(^|[^A-Za-z0-9+/_-])[A-Za-z0-9+/_-]{43}=`),                 // the same in base64
}

// Redact removes anything that looks like a secret. It errs on the side of removing too much.
func Redact(text []byte) []byte {
	for _, s := range secrets {
		text = s.ReplaceAll(text, []byte("${1}"+removed))
	}
	return text
}
