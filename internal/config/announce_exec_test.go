package config

import "testing"

func TestAnnounceExecNeedsNoVIP(t *testing.T) {
	const base = "cluster db\ncluster_key cluster.key\npeers 10.0.1.11 10.0.2.11 10.0.3.11\nannounce exec /bin/true\n"
	for _, more := range []string{"", "track 8008 http /primary\n", "listen 80\nserver 0 address 10.0.9.1 port 80\n"} {
		if r := checked(t, base+more); !r.OK() {
			t.Errorf("%q: got %+v, want no error", more, r)
		}
	}
}
