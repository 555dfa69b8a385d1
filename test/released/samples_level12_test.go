//go:build linux

package released

// level12 are the commands for those things of state level 12 that one command stores.
var level12 = []string{
	"service squid", "service squid http", "service squid http_connect", "service rooms no http_connect",
	"service shop path /write deny unless method GET", "service shop path /staff deny unless client office",
	"service shop path /feed deny if header User-Agent bot",
	"service resolver", "service resolver protocol udp", "service resolver server 0 address 10.0.1.3 port 53", "service resolver listen 53",
}

// withKeys has the things of state level 12 that need a file: keys, a list of texts, and TLS by name.
const withKeys = "service keyed\nlisten 447\nhttp\nauth bearer keys unless method OPTIONS\npath /feed deny if header User-Agent in bots.txt\nrespond 200 welcome\n" +
	"service named\nlisten 448\nhttp\nssl_certificate site.pem\nroute raw.example.org raw passthrough\nroute staff.example.org staff\n" +
	"service raw\nserver 0 address 10.0.1.3 port 443\n" +
	"service staff\nssl_ca_file ca.pem\nssl_client_certificate require\nserver 0 address 10.0.1.3 port 80\n"

// level12Files are the files that those lines name.
var level12Files = map[string]string{"keys": "ann " + annsKey + "\n", "bots.txt": "GPTBot\n"}

const annsKey = "0123456789abcdef0123"

// asksForStoredKeys checks that the keys and texts of the revision are in force.
func (p *place) asksForStoredKeys() {
	p.t.Helper()
	for _, tt := range []struct{ key, agent, want string }{
		{annsKey, "curl", "200"},
		{annsKey + "4", "curl", "401"},
		{annsKey, "GPTBot", "403"},
	} {
		if got := p.status("GET 447/feed", "--oauth2-bearer", tt.key, "-A", tt.agent); got != tt.want {
			p.t.Errorf("key %s, agent %s: got status %s, want %s", tt.key, tt.agent, got, tt.want)
		}
	}
}
