//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// haproxyKind is one of the ways in which haproxy takes part.
type haproxyKind int

const (
	haproxyPlain haproxyKind = iota
	haproxySplice
	haproxyStick
)

// stickTableSocket is where haproxy is told the clients to know, in its directory.
const stickTableSocket = "stats"

func haproxyArguments(kind haproxyKind) func(place) ([]string, error) {
	return func(p place) ([]string, error) {
		file := filepath.Join(p.Dir, "haproxy.cfg")
		if err := os.WriteFile(file, []byte(haproxyConfig(kind, p)), 0o600); err != nil {
			return nil, err
		}
		if p.Site { // -q would discard the log
			return []string{"-db", "-f", file}, nil
		}
		return []string{"-db", "-q", "-f", file}, nil
	}
}

func haproxyConfig(kind haproxyKind, p place) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("global")
	if p.TwoCores {
		line("  nbthread 2")
	} else {
		line("  nbthread 1")
	}
	line("  maxconn %d", p.Conns)
	if p.Conns == mostConns { // with less room than roomFactor, too, it shall keep its server connections
		line("  tune.pool-low-fd-ratio 90")
		line("  tune.pool-high-fd-ratio 95")
	}
	switch kind {
	case haproxySplice:
		line("  maxpipes 128")
	case haproxyStick:
		line("  stats socket %s level admin", filepath.Join(p.Dir, stickTableSocket))
	}
	if p.Site {
		line("  log stdout format raw local0")
	}
	line("defaults")
	if p.HTTP {
		line("  mode http")
	} else {
		line("  mode tcp")
	}
	line("  timeout connect 3s")
	line("  timeout client 1h")
	line("  timeout server 1h")
	if kind == haproxySplice {
		line("  option splice-request")
		line("  option splice-response")
	}
	line("listen bench")
	if p.Certificate != "" {
		line("  bind %s ssl crt %s ssl-min-ver TLSv1.3 ciphersuites TLS_AES_128_GCM_SHA256%s",
			p.Listen, p.Certificate, when(p.HTTP2, " alpn h2,http/1.1"))
	} else {
		line("  bind %s", p.Listen)
	}
	if p.HTTP {
		line("  http-request del-header x-forwarded-for")
		line("  http-request set-header x-forwarded-proto http")
		line("  option forwardfor")
	}
	if p.Site {
		b.WriteString(haproxySite)
	}
	if kind == haproxyStick {
		line("  balance roundrobin")
		// A full table of haproxy's throws out a part of its entries: leave room.
		line("  stick-table type ip size %d", p.Clients+p.Clients/8+1000)
		line("  stick on src")
	} else {
		line("  balance source")
	}
	for i, s := range p.Servers {
		line("  server s%d %s%s%s%s", i+1, s, when(p.GRPC, " proto h2"),
			when(p.SecureServers, " ssl verify none"), when(p.Site, fmt.Sprintf(" cookie s%d", i+1)))
	}
	return b.String()
}

func nginxArguments(p place) ([]string, error) {
	file := filepath.Join(p.Dir, "nginx.conf")
	if err := os.WriteFile(file, []byte(nginxConfig(p)), 0o600); err != nil {
		return nil, err
	}
	return []string{"-e", "stderr", "-p", p.Dir, "-c", file}, nil
}

// nginxConfig counts both sockets of a connection, and a few of nginx's own.
func nginxConfig(p place) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	if !p.HTTP {
		line("load_module %s;", nginxStream())
	}
	line("daemon off;")
	line("worker_processes 1;")
	if os.Getuid() == 0 {
		line("user root;")
	}
	line("pid %s;", filepath.Join(p.Dir, "nginx.pid"))
	line("error_log stderr;")
	line("events { worker_connections %d; }", 2*p.Conns+32)
	if p.HTTP {
		line("http {")
		line("  access_log off;")
		for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
			line("  %s_temp_path %s;", kind, filepath.Join(p.Dir, kind))
		}
	} else {
		line("stream {")
	}
	line("  upstream servers {")
	line("    hash $remote_addr;")
	for _, s := range p.Servers {
		line("    server %s;", s)
	}
	if p.HTTP {
		line("    keepalive %d;", p.Conns)
		line("    keepalive_requests 1000000000;")
	}
	line("  }")
	line("  server {")
	if p.Certificate != "" {
		line("    listen %s ssl%s;", p.Listen, when(p.HTTP2, " http2"))
		line("    ssl_certificate %s;", p.Certificate)
		line("    ssl_certificate_key %s;", p.Certificate)
		line("    ssl_protocols TLSv1.3;")
		line("    ssl_conf_command Ciphersuites TLS_AES_128_GCM_SHA256;")
	} else {
		line("    listen %s;", p.Listen)
	}
	switch {
	case p.GRPC:
		line("    keepalive_requests 1000000000;")
		line("    location / {")
		line("      grpc_pass grpc://servers;")
		line("      grpc_set_header X-Forwarded-For $remote_addr;")
		line("      grpc_set_header X-Forwarded-Proto $scheme;")
		line("    }")
	case p.HTTP:
		line("    keepalive_requests 1000000000;")
		if p.HTTP2 { // large bodies pass through memory, as in the others, and not through files
			line("    client_max_body_size 0;")
			line("    client_body_buffer_size 64k;")
			line("    proxy_request_buffering off;")
			line("    proxy_max_temp_file_size 0;")
			line("    proxy_buffers 8 16k;")
		}
		line("    location / {")
		line("      proxy_pass http://servers;")
		line("      proxy_http_version 1.1;")
		line("      proxy_set_header Connection \"\";")
		line("      proxy_set_header X-Forwarded-For $remote_addr;")
		line("      proxy_set_header X-Forwarded-Proto $scheme;")
		line("    }")
	default:
		line("    proxy_pass servers;")
		line("    proxy_connect_timeout 3s;")
		line("    proxy_timeout 1h;")
	}
	line("  }")
	line("}")
	return b.String()
}

// when is the text if it is wanted, and otherwise empty.
func when(wanted bool, text string) string {
	if wanted {
		return text
	}
	return ""
}

// nginxStream is the module of Debian's libnginx-mod-stream.
func nginxStream() string { return "/usr/lib/nginx/modules/ngx_stream_module.so" }
