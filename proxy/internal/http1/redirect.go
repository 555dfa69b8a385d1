package http1

import (
	"net/http"
	"strconv"
)

// RedirectToHTTPS returns a redirect to the same target on an HTTPS port, or nil if the request
// names no valid host.
func RedirectToHTTPS(t *Target, port int) *Response {
	if !t.hasValidHost() {
		return nil
	}
	url := "https://" + string(t.Host)
	if port != 443 {
		url += ":" + strconv.Itoa(port)
	}
	url += string(t.Path) + string(t.Query)
	status := http.StatusPermanentRedirect // keeps method and body, but old clients do not know it
	if t.IsRead() {
		status = http.StatusMovedPermanently
	}
	r := TextResponse(status, "this is served by HTTPS")
	r.Location = url
	return r
}
