package importer

import "testing"

func TestQueueIsBoundedByMaxconnAlone(t *testing.T) {
	for _, c := range []translation{
		{"none", "bind :80", []string{"queue 100000\n", "!warning"}},
		{"of the section", "bind :80; maxconn 20000", []string{"queue 10000\n", "!warning"}},
		{"beyond the longest queue", "bind :80; maxconn 300000", []string{"queue 100000\n"}},
		{"of one bind", "bind :80 maxconn 100; bind :81", []string{"queue 50\n", "queue 100000\n"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode tcp; listen db; server a 10.0.0.1:80 maxconn 9; ", "")
	}
}
