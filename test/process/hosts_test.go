//go:build linux

package process

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// virtualHosts serve dir/staff for staff.test and the names below it, and dir/ROOT for all others.
var virtualHosts = map[string]func(t *testing.T, dir, addr string){
	"nginx": func(t *testing.T, dir, addr string) {
		startNginxWith(t, dir, "server { listen "+addr+"; root ROOT; } server { listen "+addr+"; server_name .staff.test; root staff; }")
	},
	"Apache": func(t *testing.T, dir, addr string) {
		startApacheWith(t, dir, addr, `<VirtualHost *>
</VirtualHost>
<VirtualHost *>
ServerName staff.test
ServerAlias *.staff.test
DocumentRoot staff
</VirtualHost>`)
	},
}

// disguisedHosts returns values that some server may read as staff.test, or as a name below it.
func disguisedHosts() (all []string) {
	before := strings.Fields(`www. . a.. [ [::1] [::1]: : a: a@ a, ]`)
	after := strings.Fields(`. .. : :80 .:80 :x :] :].a.test :]:80 :[ :80:80 :80,a.test :@a.test :80. ] ,a.test %2e \ ; #`)
	for _, prefix := range append(before, "") {
		for _, suffix := range append(after, "", " a.test", "\ta.test") {
			all = append(all, prefix+"staff.test"+suffix, prefix+"STAFF.test"+suffix)
		}
	}
	return all
}

func TestNoSpellingOfAHostGetsPastItsRoute(t *testing.T) {
	const secret, public = "the staff's page", "the public page"
	for name, start := range virtualHosts {
		t.Run(name, func(t *testing.T) {
			dir, server := rig.Dir(t), rig.NewBlock(t).Listen()
			for sub, page := range map[string]string{"staff": secret, "ROOT": public} {
				os.Mkdir(filepath.Join(dir, sub), 0o755)
				rig.WriteFile(t, dir, sub+"/page", page)
			}
			start(t, dir, server)
			_, front := startBehindCDN(t, server, "route staff.test staff\nroute *.staff.test staff\nservice staff\nrespond 403\n")
			get := func(addr, head string) string {
				c := dialAsCDN(t, addr)
				defer c.Close()
				io.WriteString(c, head+"\r\nConnection: close\r\n\r\n")
				_, body := c.receive()
				return body
			}
			for _, host := range []string{"a.test", "a_b.test.:80", "a.test:", "10.0.0.1:80", "[::1]:80"} {
				head := "GET /page HTTP/1.1\r\nHost: " + host
				if get(server, head) == public && get(front, head) != public {
					t.Errorf("the server has a page for %q, and pen refuses that host", host)
				}
			}
			working := 0
			for _, host := range disguisedHosts() {
				for _, form := range []string{"GET /page HTTP/1.1\r\nHost: %s", "GET http://%s/page HTTP/1.0"} {
					head := fmt.Sprintf(form, host)
					if get(server, head) != secret {
						continue
					}
					working++
					if get(front, head) == secret {
						t.Errorf("%q gets past the route", head)
					}
				}
			}
			t.Logf("%d spellings work without pen", working)
			if working < 20 {
				t.Error("that is too few to show anything")
			}
		})
	}
}
