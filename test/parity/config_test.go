//go:build linux

package parity

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
)

const (
	servicePort   = 700 // of the proxies and the servers
	heartbeatPort = 81  // of the proxies; it leads to the lab's first web server
	streamModule  = "/usr/lib/nginx/modules/ngx_stream_module.so"
)

// setup is a service's configuration without its servers.
type setup struct {
	network string
	method  string
	check   string // the arguments of health
	idle    int    // seconds
	dns     bool   // as in that recipe, a flow ends with its replies
	patroni bool   // as in that recipe, checks are patient, and a failed one resets connections
}

func drawSetup(r *rand.Rand) setup {
	method := pick(r, "", "", "hash", "roundrobin")
	udp := setup{network: "udp", method: method, check: pick(r, "", "udp ping pong")}
	tcp := setup{network: "tcp", method: method, check: pick(r, "", "tcp", "http /health")}
	return pick(r, udp, udp, udp, tcp, tcp, tcp,
		setup{network: "udp", method: "roundrobin", check: "dns www.example.com", idle: 5, dns: *otherPen == ""}, // older releases lack udp_dns
		setup{network: "tcp", method: "roundrobin", check: "http /health 200", patroni: true})
}

func (s setup) udp() bool       { return s.network == "udp" }
func (s setup) remembers() bool { return s.method != "roundrobin" }

// checksAnswers reports whether the health check needs an answer from the server's program.
func (s setup) checksAnswers() bool { return s.check != "" && s.check != "tcp" }

func serverIP(server int) string { return fmt.Sprintf("10.0.1.%d", server+1) }

func when(cond bool, text string) string {
	if cond {
		return text
	}
	return ""
}

func (p *plan) penService() string {
	text := fmt.Sprintf("service app\nprotocol %s\nlisten %d\n", p.network, servicePort) +
		when(p.method != "", p.method+"\n") +
		when(p.check != "", "health "+p.check+"\n") +
		when(p.idle != 0, fmt.Sprintf("idle_timeout %d\n", p.idle)) +
		when(p.dns, "udp_dns\n") +
		when(p.patroni, "keepalive\nhealth_timeout 3\nhealth_all_down refuse\non_down reset\n")
	for i, role := range p.roles {
		if role == emergency {
			text += fmt.Sprintf("emergency %s:%d\n", serverIP(i), servicePort)
		} else {
			text += fmt.Sprintf("server %d address %s port %d%s\n", i, serverIP(i), servicePort, when(role == backup, " backup"))
		}
	}
	return text
}

func (p *plan) penFile() string {
	return fmt.Sprintf("service heartbeat\nlisten %d\nconn_max 10\nserver 0 address %s port 80\n", heartbeatPort, serverIP(0)) + p.penService()
}

// haproxyFile makes the emergency server the last backup.
func (p *plan) haproxyFile() string {
	text := fmt.Sprintf(`global
maxconn 1000
nbthread 1
stats socket unix@ctl level admin
defaults
timeout connect 3s
timeout client 1h
timeout server 1h
option redispatch 1
listen heartbeat
bind :%d
server web %s:80
listen app
bind :%d
balance roundrobin
`, heartbeatPort, serverIP(0), servicePort) +
		when(p.remembers(), "stick-table type ip size 10k\nstick on src\n") +
		when(p.checksAnswers(), "option httpchk GET /health\n") +
		when(p.check != "", "default-server check inter 1s fastinter 250 fall 2 rise 1\n") +
		when(p.patroni, "timeout check 3s\ndefault-server on-marked-down shutdown-sessions\n")
	for i, role := range p.roles {
		text += fmt.Sprintf("server s%d %s:%d%s\n", i, serverIP(i), servicePort, when(role != regular, " backup non-stick"))
	}
	return text
}

// nginxFile makes the emergency server a backup if there is no other, since nginx has only one rank
// of them.
func (p *plan) nginxFile() string {
	var servers strings.Builder
	for i, role := range p.roles {
		fmt.Fprintf(&servers, "server %s:%d fail_timeout=30s%s; ", serverIP(i), servicePort, when(role != regular, " backup"))
		if role != regular {
			break
		}
	}
	return fmt.Sprintf(`load_module %s;
daemon off; master_process off; pid nginx.pid; error_log stderr;
worker_rlimit_nofile 8192;
events { worker_connections 8192; }
stream {
	server { listen %d; proxy_pass %s:80; }
	upstream app { %s}
	server { listen %d udp rcvbuf=4m; proxy_pass app; proxy_timeout %ds; %s}
}
`, streamModule, heartbeatPort, serverIP(0), &servers, servicePort, cmp.Or(p.idle, 60), when(p.dns, "proxy_responses 1; "))
}
