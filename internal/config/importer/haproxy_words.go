package importer

import (
	"maps"
)

// treatment says how a keyword of the source is translated, or else how it is reported.
type treatment struct {
	severity  severity
	text      string                   // the note, if the keyword is not translated
	translate func(*proxy, *statement) // nil: the keyword is only reported
}

// Keywords share these texts, so that their notes are merged into one.
const (
	noRules      = "`route NAME[/PATH] SERVICE` matches only names and paths: rewrite the rule with these, or give these servers a port of their own"
	noChange     = "pen changes only headers, with `header`, and strips path prefixes: let the servers do the rest"
	noAnswer     = "`respond` and `redirect to` give a fixed response for the names and paths of a `route`: let a web server do the rest"
	noFilter     = "its requests get through now, unless a line such as `path PATH deny`, or the servers, refuse them"
	noAuth       = "everybody gets through now: write `auth basic FILE`, or `path PATH auth basic FILE`"
	noRates      = "nobody is limited now: `client_conn_max N` and `client_rate N/SECONDS` limit the connections of each client, and `request_rate N/SECONDS` its requests"
	noBodyLimit  = "bodies of any size get through now: write `body_max SIZE`, which also limits chunked bodies and gRPC streams"
	noCookie     = "pen identifies a client by its address, so clients behind one address share a server; with `http`, `cookie NAME` tells browsers apart"
	noErrorPages = "with `http`, `error_page 503 FILE` is for clients that get no server: the file has only the body, without HTTP headers"
	noMail       = "pen sends no mail: send alerts with `metrics` or `notify`"
	byUnit       = "the systemd unit handles this"
	byItself     = "pen does this automatically"
	notNeeded    = "not needed with pen"
	noEqual      = "pen has no such setting"
	ownTLS       = "pen offers TLS 1.2 and 1.3, with its own ciphers and with session tickets"
	noLog        = "log lines have a fixed set of keys: see access_log, http_log and http_log_fields"
)

func lost(text string, words ...string) map[string]treatment {
	return all(treatment{severity: missing, text: text}, words)
}

func dangerous(text string, words ...string) map[string]treatment {
	return all(treatment{severity: danger, text: text}, words)
}

func protective(text string, words ...string) map[string]treatment {
	return all(treatment{severity: blocking, text: text}, words)
}

// unneeded returns the treatment of keywords that change neither who is served, nor by whom, nor what
// is sent. A keyword belongs here only if the manual of its program, or a comparison, shows that.
func unneeded(text string, words ...string) map[string]treatment {
	return all(treatment{severity: needless, text: text}, words)
}

// kept returns the treatment of settings that are stored for later translation. The last line of each
// counts.
func kept(words ...string) map[string]treatment {
	return all(treatment{translate: (*proxy).keep}, words)
}

func all(t treatment, words []string) map[string]treatment {
	m := map[string]treatment{}
	for _, w := range words {
		m[w] = t
	}
	return m
}

// keep stores a setting under its settingName, and replaces an earlier one.
func (p *proxy) keep(s *statement) { p.set[settingName(s)] = s }

// settingName returns the key of a setting in proxy.set: its first word, or two words if the first
// only names a group, such as `timeout`. All options for checks have the key checkSetting.
func settingName(s *statement) string {
	switch s.arg(0) {
	case "option", "timeout", "stats", "stick":
		if checkOptions[s.arg(1)] != "" {
			return checkSetting
		}
		return s.arg(0) + " " + s.arg(1)
	}
	return s.arg(0)
}

// proxyWords are the keywords of defaults, frontend, backend and listen. A row for a line's first two
// words overrides the row for its first word.
var proxyWords = merged(
	kept("mode", "balance", "maxconn", "backlog", "source", "default_backend", "stick-table", "cookie", "http-reuse", "disabled", "hash-type", "retry-on", "retries",
		"timeout connect", "timeout client", "timeout server", "timeout tunnel", "timeout check", "timeout queue",
		"stick on", "stick match", "stick store-request",
		"option forwardfor", "option httpchk", "option allbackups",
		"option tcpka", "option srvtcpka", "option httplog", "option tcplog", "option httpslog",
		"option mysql-check", "option pgsql-check", "option redis-check", "option smtpchk", "option ldap-check", "option ssl-hello-chk", "option tcp-check", "option external-check"),
	map[string]treatment{
		"bind":            {translate: (*proxy).bind},
		"server":          {translate: (*proxy).addServer},
		"server-template": {translate: (*proxy).addServer},
		"default-server":  {translate: func(p *proxy, s *statement) { p.defaultServers = append(p.defaultServers, s) }},
		"log":             {translate: (*proxy).logTarget},
		"acl": {translate: func(p *proxy, s *statement) {
			p.lists[s.arg(1)] = append(p.lists[s.arg(1)], s)
		}},
		"http-check": {translate: (*proxy).addCheckRule},
		"tcp-check":  {translate: (*proxy).addCheckRule},
		"dispatch": {translate: func(p *proxy, s *statement) {
			p.addServer(&statement{
				at:    s.at,
				words: []word{{text: "server"}, {text: "dispatch"}, {text: s.arg(1), column: s.pos(1).Column}},
			})
		}},
		"stats":               {translate: func(p *proxy, s *statement) { p.stats = append(p.stats, s) }},
		"enabled":             {translate: func(p *proxy, s *statement) { delete(p.set, "disabled"); p.h.markTranslated(s.at) }},
		"no":                  {translate: (*proxy).switchOff},
		"contimeout":          {translate: oldTimeout("connect")},
		"clitimeout":          {translate: oldTimeout("client")},
		"srvtimeout":          {translate: oldTimeout("server")},
		"http-request":        {translate: (*proxy).httpRequest},
		"errorfile":           {translate: (*proxy).errorFile},
		"reqadd":              {translate: (*proxy).oldHeader},
		"rspadd":              {translate: (*proxy).oldHeader},
		"reqrep":              {translate: (*proxy).oldRewrite},
		"reqirep":             {translate: (*proxy).oldRewrite},
		"http-response":       {translate: (*proxy).httpResponse},
		"http-after-response": {translate: (*proxy).httpResponse},
	},
	all(treatment{translate: (*proxy).addRule}, []string{"monitor-uri", "use_backend", "tcp-request connection", "tcp-request session", "tcp-request content", "block", "redirect"}),
	all(treatment{translate: (*proxy).namedHeader}, []string{"http-send-name-header", "unique-id-header", "option originalto", "option forwarded"}),
	dangerous(noRules, "use-server", "force-persist", "ignore-persist", "use-fcgi-app", "option http_proxy"),
	protective(noChange, "filter", "reqdel", "reqidel", "tcp-response", "rspdeny", "rspideny", "option checkcache", "option http-restrict-req-hdr-names", "option http-drop-request-trailers"),
	lost(noChange, "rspdel", "rspidel", "rsprep", "rspirep", "filter cache"),
	all(treatment{translate: (*proxy).keepCompression}, []string{compressionAlgo, compressionAlgo + "-res", compressionType, compressionType + "-res", compressionOffload, compressionDirection}),
	lost(noRequestCompression, "compression"),
	unneeded("`compress` takes bodies from 1,024 bytes on", "compression minsize-res"),
	unneeded(notNeeded, "filter compression", "filter comp-res"),
	lost("pen's ids have one form: `header request set NAME $request_id` sends them, and `http_log` shows them", "unique-id-format"),
	protective(noFilter, "tcp-request", "reqdeny", "reqideny", "reqallow", "reqiallow", "reqpass", "reqipass", "reqtarpit", "reqitarpit"),
	protective(noRates, "rate-limit"),
	dangerous("the `web` port has /healthz and /readyz", "monitor", "monitor-net"),
	lost(noErrorPages, "errorloc", "errorloc302", "errorloc303", "errorfiles", "http-error"),
	dangerous(noCookie, "appsession", "stick store-response", "stick"),
	dangerous("pen does not read the RDP cookie, so a user may not get back to their session; `sticky address` keeps each client address on one server", "persist"),
	dangerous("a client whose server is down gets another one", "option persist"),
	lost(noMail, "email-alert"),
	dangerous("pen connects to configured servers, not to the client's original destination", "option transparent", "transparent"),
	unneeded(noLog, "log-format", "error-log-format", "log-format-sd", "log-tag", "capture", "declare", "option dontlognull", "option dontlog-normal",
		"option log-separate-errors", "option logasap", "option log-health-checks", "log-steps"),
	all(treatment{translate: (*proxy).inspectDelay}, []string{"tcp-request inspect-delay"}),
	all(treatment{translate: (*proxy).redispatch}, []string{redispatchSetting, "redispatch"}),
	unneeded(byItself, "option clitcpka", "option splice-auto", "option splice-request",
		"option splice-response", "option contstats", "option socket-stats", "option tcp-smart-accept", "option tcp-smart-connect",
		"tcp-response inspect-delay"),
	lost("connections stay open between requests, until `idle_timeout`", "option http-server-close", "option httpclose", "option forceclose", "timeout http-keep-alive"),
	lost("a client has a minute for the head of a request, or a second while many are slow", "timeout http-request"),
	lost("pen refuses invalid HTTP", "option accept-invalid-http-request", "option accept-invalid-http-response"),
	lost(noEqual, "option http-buffer-request", "option http-ignore-probes", "option nolinger", "hash-balance-factor", "load-server-state-from-file", "timeout client-fin", "timeout server-fin"),
	unneeded(notNeeded, "option http-keep-alive", "option http-pretend-keepalive", "option http-no-delay", "option prefer-last-server", "option http-use-htx",
		"timeout tarpit", "description", "id", "fullconn", "bind-process", "option abortonclose", "dynamic-cookie-key", "server-state-file-name", "external-check"),
)

func merged(parts ...map[string]treatment) map[string]treatment {
	m := map[string]treatment{}
	for _, part := range parts {
		maps.Copy(m, part)
	}
	return m
}

// word translates, stores or reports a line of the section p, as its keyword's treatment says.
func (h *haproxy) word(p *proxy, s *statement) {
	if p == h.global {
		h.globalWord(s)
		return
	}
	t, ok := proxyWords[s.arg(0)+" "+s.arg(1)]
	words := 2
	if !ok && s.arg(0) != "option" && s.arg(0) != "timeout" {
		t, ok = proxyWords[s.arg(0)]
		words = 1
	}
	switch {
	case s.text(0) == "timeout http-request 60s", s.text(0) == "timeout http-request 1m": // as in pen
		h.markTranslated(s.at)
	case !ok:
		p.note(danger, s.at, s.subject(words), unknownWord)
	case t.translate != nil:
		t.translate(p, s)
	default:
		p.note(t.severity, s.at, s.subject(words), t.text)
	}
}

// isUnneeded reports whether a line is left out without a loss, whatever its arguments are.
func isUnneeded(s *statement) bool {
	t, ok := proxyWords[s.arg(0)]
	return ok && t.translate == nil && t.severity == needless
}

const unknownWord = "unknown to the import: check in haproxy's manual whether you need it"

// oldTimeout returns the translation of an obsolete keyword, such as contimeout, into `timeout NAME`.
func oldTimeout(name string) func(*proxy, *statement) {
	return func(p *proxy, s *statement) {
		p.keep(&statement{
			at:    s.at,
			words: append([]word{{text: "timeout"}, {text: name}}, s.words[1:]...),
		})
	}
}

// switchOff carries `no option NAME` out.
func (p *proxy) switchOff(s *statement) {
	name := settingName(&statement{words: s.words[1:]})
	if on := p.set[name]; on != nil && (name != checkSetting || on.arg(1) == s.arg(2)) {
		delete(p.set, name)
	}
	p.note(needless, s.at, s.subject(3), "the option is not imported")
}
