//go:build linux

package imported

import (
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// compression sometimes adds lines about compression to a section. Like rareRules, it draws from a
// source of its own.
func (f *file) compression() {
	common := f.Rand
	defer func() { f.Rand = common }()
	f.Rand = f.coding
	if f.mode != "http" || !f.oneIn(4) {
		return
	}
	f.add(always, coding, "%s", pick(f, "compression algo gzip", "compression algo gzip", "compression algo deflate gzip", "compression algo identity", ""))
	f.add(always, coding, "%s", f.sometimes(2, "compression type text/html text/plain", "compression type text/", "compression type application/json"))
	f.add(always, coding, "%s", f.sometimes(3, "compression offload"))
}

// longPage is what the servers send to clients. It is long enough for `compress`.
var longPage = strings.Repeat("<p>ready</p>\n", 100)

// codingOf describes the body of a server's response: its encoding, and whether it is longPage.
func codingOf(response *http.Response) string {
	var in io.Reader = response.Body
	name := list(response.Header, "Content-Encoding")
	if name == "gzip" {
		decoder, err := gzip.NewReader(in)
		if err != nil {
			return "gzip: " + err.Error()
		}
		in = decoder
	}
	if body, err := io.ReadAll(in); err != nil || string(body) != longPage {
		return fmt.Sprintf("%s: %d wrong bytes, %v", name, len(body), err)
	}
	return name
}
