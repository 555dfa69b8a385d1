package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// foreignWords maps common keywords of haproxy, nginx, Caddy and keepalived to advice on what to write
// for pen. A key is a line's first word, optionally followed by one of its later words.
var foreignWords = map[string]string{
	// haproxy
	"global":            "leave it out; pen --import translates a whole file of haproxy",
	"frontend":          "write `service NAME`",
	"backend":           "write `service NAME`",
	"bind":              "write `listen [HOST:]PORT`",
	"mode":              "write `http` for mode http; TCP is the default",
	"default_backend":   "write `route * SERVICE`, or put the servers into this service",
	"use_backend":       "write `route NAME[/PATH] SERVICE`",
	"default-server":    "put what services share below `defaults`",
	"maxconn":           "write `conn_max N`",
	"option":            "each option has its own keyword, such as `health`, `http` or `keepalive`; pen --import translates them",
	"option httpchk":    "write `health http PATH`",
	"option forwardfor": "`http` adds X-Forwarded-For",
	"option httplog":    "write `http_log`",
	"option redispatch": "pen tries another server by default",
	"http-check":        "write `health http PATH STATUS`",
	"http-request":      "see `header`, `redirect`, `respond` and `client_acl`",
	"http-response":     "write `header response set NAME VALUE`",
	"stick":             "write `sticky address`",
	"stick-table":       "see `sticky`, `tracking` and `request_rate`",
	"stats":             "write `web PORT` for the status page, and `control PATH` for the socket",
	"errorfile":         "write `error_page 503 FILE`",
	"compression":       writeCompress,

	"balance source":  "write `balance hash`",
	"redirect scheme": "write `redirect https`",
	"timeout connect": "write `timeout SECONDS`",
	"timeout client":  "write `idle_timeout SECONDS`",
	"timeout server":  "write `response_timeout SECONDS` or `idle_timeout SECONDS`",
	"timeout queue":   "write `queue_timeout SECONDS`",
	"timeout check":   "write `health_timeout SECONDS`",

	"server check":         "add the line `health tcp` or `health http PATH` to the service",
	"server inter":         "add the line `health_interval SECONDS` to the service",
	"server rise":          "add the line `health_rise N` to the service",
	"server fall":          "add the line `health_fall N` to the service",
	"server send-proxy":    "add the line `proxy_out v1` to the service",
	"server send-proxy-v2": "add the line `proxy_out v2` to the service",
	"server ssl":           "add the line `ssl_servers verify` to the service",
	"server cookie":        "add the line `sticky cookie NAME` to the service",
	"server maxconn":       "write max N",
	"listen accept-proxy":  "add the line `proxy_in LIST` to the service",

	// nginx
	"upstream":              "write `service NAME`",
	"location":              "write `route */PATH SERVICE`",
	"server_name":           "write `route NAME SERVICE` in the service that listens",
	"proxy_pass":            "write `server NAME ADDRESS`, or `route * SERVICE`",
	"proxy_set_header":      "write `header request set NAME VALUE`",
	"add_header":            "write `header response add NAME VALUE`",
	"proxy_connect_timeout": "write `timeout SECONDS`",
	"proxy_read_timeout":    "write `response_timeout SECONDS`",
	"ssl_certificate_key":   "write `ssl_key FILE`",
	"ssl_protocols":         "TLS 1.2 and 1.3 are on; see `ssl_option`",
	"return":                "write `respond STATUS` or `redirect to URL`",
	"allow":                 "write `acl LIST permit ADDRESS` and `client_acl LIST`",
	"deny":                  "write `acl LIST deny ADDRESS` and `client_acl LIST`; a list that ends with a permit denies all others",
	"auth_basic":            "write `auth basic FILE`",
	"auth_basic_user_file":  "write `auth basic FILE`",
	"auth_request":          "write `auth forward SERVICE URI`",
	"limit_req":             "write `request_rate N/SECONDS`",
	"limit_conn":            "write `client_conn_max N`",
	"least_conn":            "write `balance leastconn`",
	"ip_hash":               "write `balance hash`",
	"gzip":                  writeCompress,
	"gzip_types":            writeCompress + ", which takes all text types",
	"root":                  "pen serves no files: put nginx behind it, as in the recipe for static files",
	"client_max_body_size":  "write `body_max SIZE`",

	"listen ssl":            "add the line `ssl_certificate FILE` to the service",
	"listen proxy_protocol": "add the line `proxy_in LIST` to the service",
	"listen udp":            "add the line `protocol udp` to the service",

	// Caddy
	"encode": writeCompress,

	// keepalived
	"vrrp_instance":     "write `peers` and `vip`; pen --import translates a whole file of keepalived",
	"virtual_ipaddress": "write `vip ADDRESS/LENGTH`",
	"real_server":       "write `server NAME ADDRESS`",
}

const writeCompress = "write `compress`"

// pointToOurs looks for an error that was caused by another program's keyword, and replaces it with
// advice from foreignWords. r.errs[first:] are the errors of the current line.
func (r *parser) pointToOurs(words []field, first int) {
	advice := func(i int) string {
		key := func(j int) string { return words[0].text + " " + strings.TrimSuffix(words[j].text, ";") }
		if i > 0 {
			return foreignWords[key(i)]
		}
		return cmp.Or(foreignWords[key(min(1, len(words)-1))], foreignWords[strings.TrimSuffix(words[0].text, ";")])
	}
	for n, e := range r.errs[first:] {
		i := slices.IndexFunc(words, func(w field) bool { return w.column == e.Column })
		if i < 0 || advice(i) == "" {
			continue
		}
		r.errs = r.errs[:first+n] // the parser has misread the rest of the line
		if i == 0 {
			r.fail(e.Column, fmt.Sprintf("unknown keyword %q: %s", words[0].text, advice(0)), "", "")
			return
		}
		for ; i < len(words); i++ {
			if advice(i) != "" {
				r.fail(words[i].column, fmt.Sprintf("%q for %s: %s", words[i].text, words[0].text, advice(i)), "", "")
			}
		}
		return
	}
}
