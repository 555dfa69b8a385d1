package checks

import (
	"strings"
	"testing"

	"pen/internal/config"
)

func TestChecksOfSeveralPorts(t *testing.T) {
	const ftp, web = "listen 21 100-200\nserver a 10.0.1.1\n", "service web\nserver b 10.0.1.2:80\n"
	for text, want := range map[string]string{
		ftp:                              "",
		ftp + "transparent\n":            "",
		ftp + "http\n":                   "server 0 has no port",
		ftp + "route a.test web\n" + web: "does not work with routes",
		ftp + web + "listen 80\nroute * default\n":      "does not work with routes",
		ftp + "server a port 80\nhttp\n":                "",
		ftp + "survive\n":                               "survive does not work with several ports",
		ftp + "dsr_if eth0\n":                           "dsr_if does not work with several ports",
		ftp + web + "listen 150\n":                      "150 is already used by service default",
		ftp + web + "listen 80 200-300\n":               "200 is already used by service default",
		ftp + web + "listen 80 21\n":                    "21 is already used by service default",
		ftp + web + "listen 80 201-300\n":               "",
		ftp + web + "listen 80 100-200\nprotocol udp":   "",
		ftp + web + "listen 1001-4994\n":                "",
		ftp + web + "listen 1001-4995\n":                "4097 ports together",
		ftp + "metrics 150\n":                           "metrics 150 is already used",
		ftp + "server b 127.0.0.1:150\n":                "server 1 is pen's own listener 150",
		"listen 80 81\nhttp\ndiscover a.test port same": "discover a.test has no port",
		"listen 80 81\nhttp\nemergency 10.0.1.1":        "the emergency server has no port",

		"cluster c\npeers 10.0.0.1:150 10.0.0.2:150 10.0.0.3:150\n" + ftp: "150 conflicts with the cluster port",
	} {
		var errs []string
		for _, f := range examined(t, text) {
			if f.Severity == config.SeverityError {
				errs = append(errs, f.What)
			}
		}
		if got := strings.Join(errs, "\n"); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
