package importer

import (
	"strings"
	"testing"
)

// Where a client comes back to its server, two services on the same machines agree about it,
// as they did for haproxy and the kernel.
func TestChoiceByTheClientsAddress(t *testing.T) {
	const servers = "  server a 10.0.0.1:80\n  server b 10.0.0.2:80\n"
	const haproxy = "defaults\n  mode tcp\nlisten web\n  bind *:80\n"
	const virtual = "virtual_server 10.0.0.10 80 {\n  protocol TCP\n  lb_kind NAT\n"
	const reals = "  real_server 10.0.0.1 80 {\n    weight 1\n  }\n  real_server 10.0.0.2 80 {\n    weight 2\n  }\n}\n"
	for _, c := range []struct{ name, text, want string }{
		{"haproxy.cfg", haproxy + "  balance source\n" + servers, "hash machine"},
		{"haproxy.cfg", haproxy + "  balance roundrobin\n" + servers, ""},
		{"keepalived.conf", virtual + "  lb_algo sh\n" + reals, "hash machine"},
		{"keepalived.conf", virtual + "  lb_algo wrr\n  persistence_timeout 300\n" + reals, "hash machine"},
		{"keepalived.conf", virtual + "  lb_algo wrr\n" + reals, "hash"},
	} {
		file, _, _ := translated(t, parseSource(t, c.name, c.text))
		got := ""
		for line := range strings.Lines(file) {
			if strings.HasPrefix(line, "balance hash") {
				got += strings.TrimSpace(strings.TrimPrefix(line, "balance"))
			}
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q in\n%s", c.text, got, c.want, file)
		}
	}
}
