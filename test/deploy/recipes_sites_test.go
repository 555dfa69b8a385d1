//go:build linux

package deploy

import (
	"fmt"
	"strings"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// selfSigned writes NAME.crt, and NAME.pem with the key, into the lab's directory.
func (s *site) selfSigned(name, host string) {
	s.t.Helper()
	s.shell(fmt.Sprintf("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj /CN=%[2]s "+
		"-addext subjectAltName=DNS:%[2]s -out %[1]s.crt -keyout %[1]s.key && cat %[1]s.crt %[1]s.key >%[1]s.pem", name, host))
}

// nginx returns the command for a server with these lines. It answers with its address and the host name.
func (s *site) nginx(name, lines string) []string {
	return []string{"nginx", "-p", s.Dir, "-e", "stderr", "-c", rig.WriteFile(s.t, s.Dir, name+".conf", `
daemon off; master_process off; pid `+name+`.pid; events {}
http { access_log off; server { `+lines+` return 200 "$server_addr $scheme $host\n"; } }`)}
}

func TestRecipeForAnInternalName(t *testing.T) {
	s := newRecipeSite(t, "A certificate for an internal name", "nginx", "curl", "openssl")
	commands := recipeCommands(t, "A certificate for an internal name")
	s.shell(commands + "cp -p wiki.crt wiki.key " + s.nodes[0].at("etc"))
	s.startServer(s.nginx("web1", "listen 10.0.1.1:8080;")...)
	s.startWithoutWarnings()

	curl := []string{"curl", "-sS", "--connect-to", "::10.0.0.10:", "https://wiki.internal/"}
	servesTheLatestKey := func() {
		t.Helper()
		s.shell("openssl pkey -in wiki.key -pubout -out wiki.pub")
		s.clientGets(append(curl, "--cacert", s.Dir+"/ca.crt", "--pinnedpubkey", s.Dir+"/wiki.pub"), "10.0.1.1 http wiki.internal")
	}
	servesTheLatestKey()
	s.clientEnds(curl, false, "certificate")
	s.shell("openssl verify -x509_strict -purpose sslserver -CAfile ca.crt wiki.crt")

	s.shell(commands[strings.LastIndex(commands, "openssl req"):])
	s.nodes[1].types("cd " + s.Dir + "; " + first(t, "`(penctl replace wiki[^`]*)`", docsPage(t, "recipes.md")))
	servesTheLatestKey()
}

func TestRecipeForSeveralSites(t *testing.T) {
	s := newRecipeSite(t, "Several sites on one address", "nginx", "curl", "openssl")
	s.selfSigned("shop", "shop.example.com")
	s.selfSigned("blog", "blog.example.org")
	s.shell("cat shop.crt blog.crt >both.crt; install -m 0600 shop.pem blog.pem " + s.nodes[0].at("etc"))
	web1 := s.startServer(s.nginx("web1", "listen 10.0.1.1:8080;")...)
	s.startServer(s.nginx("others", "listen 10.0.1.2:8080; listen 10.0.1.3:8080;")...)
	s.startWithoutWarnings()

	web1.Kill()
	curl := []string{"curl", "-sSL", "--cacert", s.Dir + "/both.crt", "--connect-to", "::10.0.0.10:"}
	s.clientGets(append(curl, "http://shop.example.com/"), "10.0.1.2 http shop.example.com")
	s.clientGets(append(curl, "http://blog.example.org/"), "10.0.1.3 http blog.example.org")
	s.clientGets(append(curl, "-k", "-w", "status %{http_code}", "https://other.example.com/"), "status 404")
}

func TestRecipeForServersWithTLS(t *testing.T) {
	s := newRecipeSite(t, "Servers with TLS", "nginx", "curl", "openssl")
	curl := append(s.withCertificate(), "https://www.example.com/")
	s.selfSigned("app", "app.internal")
	s.selfSigned("untrusted", "app.internal")
	s.shell("cp app.crt " + s.nodes[0].at("etc/internal-ca.pem"))
	start := func(host, pem string) *rig.Process {
		return s.startServer(s.nginx(host, fmt.Sprintf("listen %s:8443 ssl; ssl_certificate %[2]s; ssl_certificate_key %[2]s;", host, pem))...)
	}
	app1 := start("10.0.1.1", "app.pem")
	start("10.0.1.2", "app.pem")
	s.startWithoutWarnings()
	s.clientGets(curl, " https www.example.com")

	app1.Kill()
	start("10.0.1.1", "untrusted.pem")
	s.holder(s.nodes...).says("certificate", "server", "app1")
	s.clientGets(curl, "10.0.1.2 https www.example.com")
}

func TestRecipeForTwoMachines(t *testing.T) {
	s := newRecipeSite(t, "Two machines that also run the servers", "nginx", "curl")
	for _, m := range s.nodes {
		_, err := m.Start(s.nginx(m.Name, "listen 8080;")...)
		must(t, err)
	}
	s.startWithoutWarnings()

	curl := []string{"curl", "-sSf", "-m", "5", "http://10.0.0.10/"}
	one, two := s.nodes[0], s.nodes[1]
	for _, command := range []string{"machine web1 state maint wait 60", "cluster drain 10.0.0.11 wait 60"} {
		one.says("", strings.Fields(command)...)
	}
	s.holder(two)
	s.clientGets(curl, "10.0.0.12 ")
	for _, command := range []string{"cluster undrain 10.0.0.11", "machine web1 state ready wait 60"} {
		one.says("", strings.Fields(command)...)
	}
	poll.Until(t, patience, s.isAtRest, "the first machine is not eligible again")
	must(t, two.PowerOff())
	s.clientGets(curl, "10.0.0.11 ")
}

func TestSiteOfTheREADME(t *testing.T) {
	rig.Slow(t)
	needPrograms(t, "curl")
	texts := blocks(t, string(docsPage(t, "../README.md")), "pen")
	s := newSiteWith(t, 3, texts[0], readUnit(t, "pen.service"))
	ca := rig.NewPebble(t, rig.PebbleConfig{Host: lab.ClientsRouter, Site: lab.VIP, HTTPPort: 80, TLSPort: 443, Lifetime: 90 * 86400, In: s.OnClients})
	rig.WriteFile(t, s.nodes[0].at("etc"), "site.conf", texts[1]+strings.Join(ca.Lines(), "\n")+"\n")
	s.startAll()
	s.applyWithoutWarnings()

	ca.Await(t, "www.example.com", nil) // which verifies it
	must(t, s.holder(s.nodes...).PowerOff())
	s.clientGets([]string{"curl", "-sSfk", "-m", "5", "--connect-to", "::10.0.0.10:", "https://www.example.com/"}, "web")
	s.clientGets([]string{"curl", "-sS", "-m", "5", "-w", "%{redirect_url}", "--connect-to", "::10.0.0.10:", "http://www.example.com/"}, "https://www.example.com/")
}
