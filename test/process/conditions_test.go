//go:build linux

package process

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

const davModule = "/usr/lib/nginx/modules/ngx_http_dav_ext_module.so"

// exampleBelow returns the first block of a language below a heading of protecting.md.
func exampleBelow(t testing.TB, heading, language string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/protecting.md")
	must(t, err)
	m := regexp.MustCompile("(?ms)^#+ " + heading + "$.*?^```" + language + "\n(.*?)^```$").FindSubmatch(page)
	if m == nil {
		t.Fatalf("no block of %s below %q", language, heading)
	}
	return string(m[1])
}

// A recipeSite runs a recipe as one of two sites behind routes, with nginx as their servers.
type recipeSite struct {
	*daemon
	version string // of HTTP, as curl names it
}

// eachVersion runs a test over HTTP/1 and HTTP/2. files are those that the recipe names.
func eachVersion(t *testing.T, heading string, files map[string]string, test func(*recipeSite)) {
	t.Parallel()
	for _, version := range []string{"1.1", "2"} {
		t.Run("HTTP "+version, func(t *testing.T) {
			t.Parallel()
			s := &recipeSite{place(t), version}
			rig.WriteFile(t, s.dir, "www.pem", rig.Certificate(t))
			for name, text := range files {
				rig.WriteFile(t, s.dir, name, text)
			}
			s.startServers(t)
			text := strings.NewReplacer(
				"listen 443", "listen "+s.block.Listen(), "192.0.2.0/24", "127.0.0.7",
				"10.0.1.1:8080", s.backendAddr(0), "10.0.1.1:8443", s.backendAddr(1), "10.0.1.2:8080", s.backendAddr(2),
				"dav.internal", "localhost", "internal-ca.pem", "www.pem",
			).Replace(exampleBelow(t, "Rules with a condition", "pen") + exampleBelow(t, heading, "pen"))
			rig.WriteFile(t, s.dir, "site.conf", text)
			s.control = s.dir + "/ctl" // `apply` needs a Unix socket
			s.start("-F", rig.WriteFile(t, s.dir, "pen.conf", "stored_config\ndata_dir "+s.dir+"/data\n"))
			if out := s.shell("penctl apply site.conf"); strings.Contains(out, "site.conf:") {
				t.Errorf("the recipe has a warning:\n%s", out)
			}
			test(s)
			s.gets("-X DELETE -A GPTBot https://www.example.com/api", "200", "the other site")
		})
	}
}

func (s *recipeSite) startServers(t *testing.T) {
	_, err := os.Stat(davModule)
	tier.Need(t, err == nil, "libnginx-mod-http-dav-ext")
	must(t, os.Mkdir(s.dir+"/files", 0o755))
	rig.Start(t, s.dir, tier.NeedProgram(t, "nginx"), "-p", s.dir, "-e", "stderr", "-c", rig.WriteFile(t, s.dir, "nginx.conf", `
load_module `+davModule+`; daemon off; master_process off; pid nginx.pid; events {}
http {
	access_log off; log_not_found off;
	client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
	server {
		listen `+s.backendAddr(0)+`;
		add_header Access-Control-Allow-Headers Authorization;
		return 200 "$request_method $request_uri [$http_x_http_method_override]";
	}
	server {
		listen `+s.backendAddr(1)+` ssl; ssl_certificate www.pem; ssl_certificate_key www.pem;
		root files; dav_methods PUT DELETE MKCOL COPY MOVE; dav_ext_methods PROPFIND OPTIONS;
	}
	server { listen `+s.backendAddr(2)+`; return 200 "the other site"; }
}`))
	poll.Until(t, rig.Patience, func() bool {
		c, err := net.Dial("tcp", s.backendAddr(2))
		return err == nil && c.Close() == nil
	}, func() string { return "nginx does not listen" })
}

// shell runs commands in the site's directory, and returns what they print.
func (s *recipeSite) shell(commands string) string {
	s.t.Helper()
	cmd := exec.Command("sh", "-ec", fmt.Sprintf("penctl() { %s/penctl %s \"$@\"; }\n%s", rig.ChosenBin(s.t, ""), s.control, commands))
	cmd.Dir = s.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", commands, err, out)
	}
	return string(out)
}

// gets checks the status that curl gets with these arguments, and that the response has some texts.
func (s *recipeSite) gets(args, status string, texts ...string) {
	s.t.Helper()
	curl := fmt.Sprintf("%s -sSik --noproxy '*' --http%s --connect-to ::%s ", tier.NeedProgram(s.t, "curl"), s.version, s.block.Listen())
	contains(s.t, args, strings.ToLower(s.shell(curl+args)), append(texts, "http/"+s.version+" "+status)...)
}

const (
	app       = " https://app.example.com"
	annsEntry = "ann:$apr1$salt$VEpBc9VHGUKwI9.yg13Iu0\n" // her password is "secret"
)

func TestRecipeForAReadOnlyAPI(t *testing.T) {
	eachVersion(t, "A read-only API", nil, func(s *recipeSite) {
		s.gets("-H 'X-HTTP-Method-Override: DELETE'"+app+"/api/a", "200", "get /api/a []")
		s.gets("-I"+app+"/api/a", "200")
		s.gets("-d a"+app+"/api/a", "403")
		s.gets("-X delete"+app+"/API/a", "403")
		s.gets("-d a"+app+"/contact", "200", "post /contact")
		s.shell(exampleBelow(s.t, "A read-only API", "sh"))
		s.gets("-d a"+app+"/api/a", "200")
	})
}

func TestRecipeForAListOfCrawlers(t *testing.T) {
	var list strings.Builder
	for i := range 200 {
		fmt.Fprintf(&list, "Crawler%dBot\n", i)
	}
	eachVersion(t, "A list of crawlers", map[string]string{"crawlers.txt": "# 200 names\n\n" + list.String()}, func(s *recipeSite) {
		s.gets(app, "200")
		s.gets("-H User-Agent:"+app, "200")
		for _, i := range []string{"0", "99", "199"} {
			s.gets("-A 'Mozilla/5.0 (compatible; crawler"+i+"BOT/1.2)'"+app+"/a", "403")
		}
		s.gets("-A Crawler0Bot"+app+"/robots.txt", "200")
		s.gets("-A GPTBot"+app, "200")
		s.shell(exampleBelow(s.t, "A list of crawlers", "sh"))
		s.gets("-A GPTBot"+app, "403")
		contains(s.t, "a damaged list", s.shell(`printf 'a\0b' >bad; ! penctl replace crawlers.txt=bad`), "line 1: a text has no control characters")
		s.gets("-A GPTBot"+app, "403")
		s.shell("penctl service app no path / deny if header User-Agent in stored:crawlers.txt")
		s.gets("-A GPTBot"+app, "200")
	})
}

func TestRecipeForTheOffice(t *testing.T) {
	eachVersion(t, "No password in the office", map[string]string{"users.htpasswd": annsEntry}, func(s *recipeSite) {
		const office = "--interface 127.0.0.7"
		s.gets(office+app, "200")
		s.gets("-H 'X-Forwarded-For: 127.0.0.7'"+app, "401")
		s.gets("-u ann:wrong"+app, "401")
		s.gets("-u ann:secret"+app, "200")
		for _, command := range []string{"no acl office", "acl office permit all", "acl office deny 198.51.100.7", "service app no auth"} {
			s.shell("! penctl " + command)
		}
		s.gets(office+app, "200")
		s.gets(app, "401")
	})
}

func TestRecipeForWebDAV(t *testing.T) {
	eachVersion(t, "Anybody reads, users write", map[string]string{"users.htpasswd": annsEntry, "letter": "dear reader"}, func(s *recipeSite) {
		const ann, move = "-u ann:secret ", "-X MOVE -H 'Destination: https://app.example.com/a/moved'"
		s.gets(ann+"-X MKCOL"+app+"/a/", "201")
		s.gets(ann+"-T letter"+app+"/a/letter", "201")
		for _, write := range []string{"-T www.pem", "-X DELETE", "-X delete", "-X PROPPATCH", "-X LOCK", move, "-u ann:wrong -X DELETE"} {
			s.gets(write+app+"/a/letter", "401", "www-authenticate: basic")
		}
		s.gets(app+"/a/letter", "200", "dear reader")
		s.gets("-X OPTIONS"+app+"/a/", "200", "dav: ")
		s.gets(ann+move+app+"/a/letter", "204")
		s.gets("-X PROPFIND -H 'Depth: 1'"+app+"/a/", "207", "/a/moved")
		s.gets(ann+"-X DELETE"+app+"/a/moved", "204")
		s.gets(app+"/a/moved", "404")
	})
}

func TestRecipeForAPIKeys(t *testing.T) {
	const key = "the-key-of-the-shop"
	eachVersion(t, "API keys", map[string]string{"keys": "shop " + key + "\n"}, func(s *recipeSite) {
		const origin = "-H 'Origin: https://www.example.com' "
		const allowed = "access-control-allow-origin: https://www.example.com"
		preflight := "-X OPTIONS -H 'Access-Control-Request-Method: POST' -H 'Access-Control-Request-Headers: authorization'"
		s.gets(origin+preflight+app, "200", allowed, "access-control-allow-headers: authorization", "content-length: 0")
		s.gets("-X OPTIONS"+app, "401")
		s.gets("-d a "+preflight+app, "401")
		s.gets(origin+"-d a --oauth2-bearer "+key+app, "200", allowed, "post /")
		s.gets(origin+"-d a --oauth2-bearer x"+key+app, "401", allowed, "www-authenticate: bearer")
		s.gets(app, "401")
		out := s.shell(exampleBelow(s.t, "API keys", "sh"))
		contains(s.t, "the reply", out, "added to the file keys: reports")
		s.gets("--oauth2-bearer $(awk '/^reports/ { print $2 }' keys)"+app, "200")
		out += s.shell("sed -i /^shop/d keys; penctl replace keys; echo ann short >bad; ! penctl replace keys=bad")
		contains(s.t, "the replies", out, "removed from the file keys: shop", "line 1: a key has 16")
		s.gets("--oauth2-bearer "+key+app, "401")
		out += s.shell("penctl rollback; penctl events; penctl config; penctl revisions; penctl facts; penctl service app auth") + s.Stderr()
		contains(s.t, "the replies", out, "keys admits these users again: shop", "auth bearer stored:keys unless method OPTIONS")
		if strings.Contains(out, key) {
			s.t.Errorf("the key appears in:\n%s", out)
		}
	})
}
