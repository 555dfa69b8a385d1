//go:build linux

package released

// level10 are the commands for those things of state level 10 that one command stores.
var level10 = []string{
	"service rooms", "service rooms http", "service rooms server 0 address 10.0.1.3 port 80",
	"service rooms balance hash query room", "service rooms body_max 80M",
	"service rooms health http /", "service rooms health_header X-Check pen",
}

// withGatewayPages is a service with the pages of state level 10, which only a file can name.
const withGatewayPages = "service pages\nlisten 446\nhttp\nerror_page 502 sorry.html\nerror_page 504 sorry.html\nserver 0 address 10.0.1.3 port 80\n"
