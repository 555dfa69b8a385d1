package checks

import (
	"strings"
	"testing"
)

func TestHealthWarnings(t *testing.T) {
	for text, want := range map[string]string{
		"health_interval 5":                                   "health_interval has no effect without health",
		"server 0 health_port 5":                              "health_port of a server has no effect without health",
		"protocol udp\nhealth http /\nserver 0 health_port 5": "",
		"health none\nhealth_port 5":                          "health_port has no effect without health",
		"health_all_down refuse":                              "health_all_down has no effect without health",
		"protocol udp\non_down keep":                          "on_down has no effect with protocol udp",
		"protocol udp\nhealth http /":                         "health http connects by TCP to servers of a service with protocol udp",
		"health udp a b":                                      "health udp sends datagrams to servers of a service with protocol tcp",
		"server 0 address 10.0.0.1 port 3306\nhealth tcp":     "use health mysql",
		"health redis\nhealth_host a":                         "health_host has no effect on health redis",
		"on_down reset":                                       "on_down reset acts like on_down close without health",
		"health http /\nhealth_user lb":                       "health_user has no effect without health mysql, postgres or redis",
		"health mysql\nhealth_database app":                   "health_database has no effect on health mysql",
		"health postgres\nhealth_database app":                "",
		"health redis\nhealth_user lb":                        "health_user has no effect without health_password_file",
		"health redis primary\nhealth_user lb\nhealth_password_file /pw\non_down reset": "",
		"protocol udp\nhealth dns shop.example":                                         "",
		"protocol udp\nhealth http /\nhealth_port 80":                                   "",
		`health tcp "PING" PONG`:                                                        `the quotes in "PING" are part of the text`,
		`health tcp "" "220"`:                                                           `the quotes in "220" are part of the text`,
		"health tcp ROLE master\nsingle_primary":                                        "single_primary does not work with health tcp SEND EXPECT",
		"health tcp\nsingle_primary":                                                    "",
		`health tcp '' 220`:                                                             `or write \x27 if`,
		`health tcp "" 220`:                                                             "",
		`health tcp {"ping":1} \x22ok\x22`:                                              "",
		`health http / body "ok"`:                                                       "",
		"no server 0\nserver 0 address 10.0.0.1 port 3306\nhealth mysql":                "",
		"health https /\nhealth_host shop.example\nhealth_interval 0.5":                 "",
	} {
		all, _ := findingsOf(t, Checker{}, "listen 80\nserver 0 address 10.0.0.1 port 80\n"+text)
		got := strings.Join(all, "\n")
		if want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
