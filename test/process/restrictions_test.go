//go:build linux

package process

import (
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

func startNginxWith(t testing.TB, dir, settings string) {
	rig.Start(t, dir, tier.NeedProgram(t, "nginx"), "-p", dir, "-e", "stderr", "-c", rig.WriteFile(t, dir, "nginx.conf", `
daemon off; master_process off; pid nginx.pid; events {}
http {
	access_log off; log_not_found off;
	client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
	`+settings+"}"))
}

func startApacheWith(t testing.TB, dir, addr, settings string) {
	rig.Start(t, dir, tier.NeedProgram(t, "apache2"), "-X", "-d", dir, "-f", rig.WriteFile(t, dir, "httpd.conf", `
LoadModule mpm_event_module /usr/lib/apache2/modules/mod_mpm_event.so
LoadModule authz_core_module /usr/lib/apache2/modules/mod_authz_core.so
ServerName a
User nobody
Group nogroup
PidFile httpd.pid
ErrorLog /dev/null
DocumentRoot ROOT
HttpProtocolOptions Unsafe
Listen `+addr+"\n"+settings+"\n"))
}

// fileServers serve dir/ROOT, each with its most lenient reading of paths.
var fileServers = map[string]func(t *testing.T, dir, addr string){
	"nginx": func(t *testing.T, dir, addr string) {
		startNginxWith(t, dir, "server { listen "+addr+"; root ROOT; location ~* ^/admin/page$ { try_files /admin/page =404; } }")
	},
	"Apache": func(t *testing.T, dir, addr string) {
		startApacheWith(t, dir, addr, "AllowEncodedSlashes On\nAcceptPathInfo On")
	},
	"Tomcat": func(t *testing.T, dir, addr string) {
		jars, _ := filepath.Glob("/usr/share/java/tomcat10-*[a-z].jar")
		tier.Need(t, len(jars) > 0, "libtomcat10-java")
		host, port, _ := net.SplitHostPort(addr)
		rig.WriteFile(t, dir, "conf/server.xml", `<Server port="-1"><Service name="s">
<Connector address="`+host+`" port="`+port+`" allowBackslash="true" encodedSolidusHandling="decode" relaxedPathChars="\"/>
<Engine name="e" defaultHost="a"><Host name="a" appBase="none"><Context path="" docBase="`+dir+`/ROOT"><JarScanner scanClassPath="false"/></Context></Host></Engine>
</Service></Server>`)
		rig.WriteFile(t, dir, "conf/web.xml", `<web-app>
<servlet><servlet-name>d</servlet-name><servlet-class>org.apache.catalina.servlets.DefaultServlet</servlet-class></servlet>
<servlet-mapping><servlet-name>d</servlet-name><url-pattern>/</url-pattern></servlet-mapping></web-app>`)
		rig.Start(t, dir, tier.NeedProgram(t, "java"), "-XX:TieredStopAtLevel=1", "-cp", strings.Join(jars, ":"), "org.apache.catalina.startup.Bootstrap")
	},
}

// disguisedPage returns a path that some server may read as /admin/page.
func disguisedPage(r *rand.Rand) string {
	pick := func(usual, others string) string {
		if all := strings.Fields(others); r.IntN(4) == 0 {
			return all[r.IntN(len(all))]
		}
		return usual
	}
	const slashes = `// /./ /%2e/ %2f %2F%2f \ %5c %252f ;x/ ;x%2fy/ /;x/ /.;x/ /x/../ /x/..;y/ /x%2f..%2f /x//../ /x#/../ /x%3f/../ ./ %20/`
	return pick("", `/open/.. /open/%2e%2e /open/.%2E /open/..; /open/..;x /open%2f.. /open/x%2f..%2f.. /open\.. /open/x\..\.. /open//.. /open/;/.. //x`) +
		pick("/", slashes) + pick("admin", "ADMIN Admin %61dmin %41dmin admi%6E %2561dmin") + pick("/", slashes) + pick("page", "PAGE p%61ge") +
		pick("", "/ /. /x /x/.. ;x ;/open ?x ?/../../open #x #/../../open %00 . %20")
}

// namesWithDelimiters returns the names of up to three parts that have an escaped # or ?.
func namesWithDelimiters() (names []string) {
	delimiters := []string{"%23", "%3F", "%2523", "%EF%BC%83", "%EF%BC%9F"}
	parts := append([]string{"", ".", "..", "%2e%2e", "%20", ";", "%2f", "x"}, delimiters[:2]...)
	for _, delimiter := range delimiters {
		for _, before := range parts {
			for _, after := range parts {
				names = append(names, before+delimiter+after)
			}
		}
	}
	return names
}

func TestNoSpellingReachesAProtectedPage(t *testing.T) {
	tier.OnlyLong(t, "it starts three web servers")
	const secret, spellings = "the protected page", 1500
	for name, start := range fileServers {
		t.Run(name, func(t *testing.T) {
			dir, server := rig.Dir(t), rig.NewBlock(t).Listen()
			for _, sub := range []string{"ROOT/admin", "ROOT/open", "conf"} {
				os.MkdirAll(filepath.Join(dir, sub), 0o755)
			}
			rig.WriteFile(t, dir, "ROOT/admin/page", secret)
			rig.WriteFile(t, dir, "ROOT/open/page", "the open page")
			rig.WriteFile(t, dir, "ROOT/open/#1? a#", "the page with delimiters")
			start(t, dir, server)
			gets := func(addr, target, page string) bool {
				c := dialAsCDN(t, addr)
				defer c.Close()
				_, body := c.send(target, "Connection: close\r\n").receive()
				return body == page
			}
			if !gets(server, "/admin/page", secret) {
				t.Fatal("the server does not have the page")
			}
			var fronts [][2]string // the address, and what precedes the path
			for _, c := range [][2]string{
				{"path /admin/page deny", ""},
				{"path /admin deny", "http://a"},
				{"path / deny except /open", ""},
				{"no server web\nroute */app app strip\nroute * app\nservice app\npath /admin deny\nserver web " + server, "/app"},
			} {
				_, addr := startBehindCDN(t, server, c[0]+"\n")
				if fronts = append(fronts, [2]string{addr, c[1]}); !gets(addr, c[1]+"/open/page", "the open page") {
					t.Fatalf("%q closes the open page", c[0])
				}
				if !gets(addr, c[1]+"/open/%231%3F%20a%23", "the page with delimiters") {
					t.Errorf("%q closes the page with delimiters", c[0])
				}
			}
			r, tried, working := rand.New(rand.NewPCG(1, 1)), map[string]bool{}, 0
			for len(tried) < spellings {
				tried[disguisedPage(r)] = true
			}
			for _, name := range namesWithDelimiters() {
				tried["/open/"+name+"/admin/page"], tried["/open/"+name+"/../../admin/page"] = true, true
			}
			for path := range tried {
				if gets(server, path, secret) {
					working++
				}
				for i, front := range fronts {
					if gets(front[0], front[1]+path, secret) {
						t.Errorf("%s%s gets past setting %d", front[1], path, i)
					}
				}
			}
			if t.Logf("%d of %d spellings work without pen", working, len(tried)); working < len(tried)/4 {
				t.Error("that is too few to show anything")
			}
		})
	}
}
