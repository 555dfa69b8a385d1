//go:build linux

package released

// level9 are commands that store each kind of thing that came with state level 9.
var level9 = []string{
	"service ftp", "service ftp listen 2121 21000-21003", "service ftp server 0 address 10.0.1.3",
	"service ftp health tcp NOOP 220", "service ftp discover localhost slots 2-3 family ipv4",
	"service tunnel", "service tunnel route @nontls ftp",
	"service shop route www.example.org/old api nocase strip /new", "service shop header request set X-Request-ID $request_id",
	"service shop http_log_fields wrong_password user_agent referrer",
	"service portal", "service portal http", "service portal server 0 address 10.0.1.3 port 80", "service portal listen 8082",
	"service portal auth forward db /verify host Remote-User",
}
