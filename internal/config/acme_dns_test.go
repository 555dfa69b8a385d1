package config

import (
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const withACMEKeys = `listen 443
acme_server https://ca.test/directory
acme_eab_file /etc/pen/eab
acme_dns rfc2136 2001:db8::53
acme_dns_key_file /etc/pen/tsig
`

func TestOnlyThisNodesFileNamesTheHookAndKeysOfACME(t *testing.T) {
	plan := planned(t, withACMEKeys)
	for _, line := range []string{"acme_dns exec /bin/true", "acme_dns_key_file /etc/other", "acme_eab_file /etc/other"} {
		if _, reply := ParseControl(line); reply == nil || !strings.Contains(reply.Text, "can only be set in the configuration file") {
			t.Errorf("%s on the control port: got %+v", line, reply)
		}
		statements, _ := ParseReader("included", strings.NewReader(line+"\n"))
		if _, err := included(t, plan, line+"\n"); err == nil && statements[0].refuseOwnFileOnly() == nil {
			t.Errorf("%s is accepted in an included file", line)
		}
	}
}

func TestWriteDoesNotWidenTheUseOfAKeyOfACME(t *testing.T) {
	plan := planned(t, withACMEKeys)
	for change, saved := range map[string]bool{
		"acme_dns rfc2136 [2001:db8::53]:53":       true,
		"acme_dns rfc2136 [2001:db8::53]:54":       false,
		"acme_dns rfc2136 ns.test.":                false,
		"acme_server https://other.test/directory": false,
		"acme_dns_key_file /etc/pen/eab":           false,
		"no acme_dns":                              true,
	} {
		changed, err := included(t, plan, change+"\n")
		if err != nil {
			t.Fatal(err)
		}
		if err := Save(filepath.Join(t.TempDir(), "pen.conf"), changed.View, changed.Local, time.Now()); (err == nil) != saved {
			t.Errorf("%q: got %v, want saved: %t", change, err, saved)
		}
	}
}
