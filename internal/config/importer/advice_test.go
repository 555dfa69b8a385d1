package importer

import "testing"

func TestALimitIsRecognizedByWhatItTests(t *testing.T) {
	rate := []string{"UNRESOLVED (access)", "request_rate"}
	noRate := []string{"UNRESOLVED (access)", "!request_rate"}
	for _, c := range []translation{
		{"in braces", "http-request deny if { sc_http_req_rate(0) gt 200 }", rate},
		{"named", "acl busy sc_http_req_rate(0) gt 200; http-request deny if busy", rate},
		{"connections", "acl many src_conn_cur ge 9; tcp-request connection reject if many", rate},
		{"converter", "acl busy src,table_http_req_rate(t) gt 9; http-request deny if busy", rate},
		{"variable", "acl busy var(req.limit),sub(req.request_rate) lt 0; http-request deny if busy", rate},
		{"name of the acl", "acl exchange_rate hdr(X-Kind) a; http-request deny if exchange_rate", noRate},
		{"name of a header", "http-request deny if { hdr(exchange_rate) a }", noRate},
		{"named body size", "acl big req.body_size gt 100; http-request deny if big", []string{"UNRESOLVED (access)", "body_max"}},
		{"a limit or something else", "acl big req.body_size gt 100; acl odd hdr(A) b; http-request deny if odd or big", []string{"UNRESOLVED (access)", "!write `body_max"}},
		{"small body", "acl small req.body_size lt 100; http-request deny if small", []string{"UNRESOLVED (access)", "!body_max"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode http; listen web; bind :80; server a 10.0.0.1:80; ", "")
	}
}

func TestABindThatAWildcardCoversBlocksNothing(t *testing.T) {
	covered := []string{"!UNRESOLVED (access)", "!danger", "has the same rules"}
	lost := []string{"UNRESOLVED (access)", "!has the same rules"}
	for _, c := range []translation{
		{"same rules", "bind 127.0.0.1:8443", covered},
		{"with an access rule", "bind 127.0.0.1:8443; tcp-request connection reject if { src 10.0.0.0/8 }", covered},
		{"with a route", "bind 127.0.0.1:8443; mode http; use_backend b if { path /b }; backend b; server b 10.0.0.2:80", covered},
		{"both families", "bind :::8443; bind [::1]:8443", covered},
		{"another family", "bind [::1]:8443", lost},
		{"another option", "bind 127.0.0.1:8443 accept-proxy", lost},
		{"more ports", "bind 127.0.0.1:8443-8444", []string{"!UNRESOLVED (access)", "\nlisten 127.0.0.1:8444\n"}},
		{"other servers", "listen b; bind 127.0.0.1:8443; server a 10.0.0.2:6443 check", lost},
		{"a rule for the address", "bind 127.0.0.1:8443; tcp-request connection reject if { dst 127.0.0.1 }", []string{"UNRESOLVED (access)"}},
	} {
		c.run(t, "haproxy.cfg", "listen api; bind 0.0.0.0:8443; server a 10.0.0.1:6443 check; ", "")
	}
}

func TestOnlyDockersNameServerIsNoDanger(t *testing.T) {
	for _, c := range []translation{
		{"Docker's", "127.0.0.11:53", []string{"note: nameserver", "!danger"}},
		{"another port", "127.0.0.11:8600", []string{"danger: nameserver"}},
		{"another address", "127.0.0.1:53", []string{"danger: nameserver"}},
	} {
		c.run(t, "haproxy.cfg", "listen web; bind :80; server a 10.0.0.1:80; resolvers r; nameserver dns ", "")
	}
}

func TestInterfacesThatKeepalivedCreatesAreReplaced(t *testing.T) {
	const address = "virtual_ipaddress {; 10.0.0.9/24 dev "
	replaced := []string{"\nvip 10.0.0.9/24 dev eth0\n", "disappears with keepalived"}
	for _, c := range []translation{
		{"named", "use_vmac vrrp51; " + address + "vrrp51; }", replaced},
		{"named later", address + "vrrp51; }; use_vmac vrrp51", replaced},
		{"default name", "use_vmac; virtual_router_id 51; " + address + "vrrp.51; }", replaced},
		{"ipvlan", "use_ipvlan iv0; " + address + "iv0; }", replaced},
		{"tracked", "use_vmac vrrp51; track_interface {; vrrp51; }", []string{"!track link"}},
		{"another interface", "use_vmac vrrp51; " + address + "eth1; }", []string{"\nvip 10.0.0.9/24 dev eth1\n", "!disappears"}},
		{"without use_vmac", address + "vrrp51; }", []string{"\nvip 10.0.0.9/24 dev vrrp51\n"}},
	} {
		c.run(t, "keepalived.conf", instanceHead, "; }")
	}
}
