package bugreport

import "regexp"

// removed is what stands where a secret was.
const removed = "[removed]"

// secrets are the forms that keys, tokens, headers and URLs have in any text. The first group stays.
var secrets = []*regexp.Regexp{
	regexp.MustCompile(`()(?s)-----BEGIN [A-Z0-9 ]*PRIVATE KEY-----.*?(?:-----END [A-Z0-9 ]*PRIVATE KEY-----|$)`),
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
