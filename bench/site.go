//go:build linux

package main

import (
	"bytes"
	"fmt"
	"path/filepath"
)

// The case httpsite: both proxies keep a client on its server by a cookie, apply the same four header
// rules, and write the same fields of each request to a file.

func penSite(p place) string {
	return "access_log " + filepath.Join(p.Dir, "access.log") + `
http_log
cookie route
header request set X-Real-IP $client
header request remove Forwarded
header response set Strict-Transport-Security max-age=31536000
header response set X-Frame-Options DENY
`
}

// haproxySite logs to standard output, which is a file.
const haproxySite = `  log global
  log-format "time=%tr service=%b client=%ci:%cp server=%s backend=%si:%sp version=%HV method=%HM host=%[capture.req.hdr(0)] path=%HPO status=%ST end=%ts first=%Tr total=%Ta received=%U sent=%B"
  capture request header Host len 255
  cookie route insert indirect nocache httponly attr SameSite=Lax
  http-request set-header X-Real-IP %[src]
  http-request del-header Forwarded
  http-response set-header Strict-Transport-Security max-age=31536000
  http-response set-header X-Frame-Options DENY
`

// requestAfter returns pageRequest with the cookie that a response sets, if it sets one.
func requestAfter(response []byte) []byte {
	for line := range bytes.Lines(response) {
		if name, value, _ := bytes.Cut(line, []byte(":")); bytes.EqualFold(name, []byte("Set-Cookie")) {
			cookie, _, _ := bytes.Cut(value, []byte(";"))
			return fmt.Appendf(nil, "%sCookie: %s\r\n\r\n", pageRequest[:len(pageRequest)-len("\r\n")], bytes.TrimSpace(cookie))
		}
	}
	return []byte(pageRequest)
}
