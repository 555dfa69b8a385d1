package config_test

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/config/checks"
)

// These tests need both the private parts of config and package checks, which imports it.

func TestWhatIsWrittenReadsBackAsTheSameState(t *testing.T) {
	config.ReadBackRandomStates(t, checks.CommentOutIdle)
}

// Each example is added to a file that has what the examples refer to, and must pass
// pen --check --offline.
func TestExamplesOfKeywordsPassTheCheck(t *testing.T) {
	const (
		site    = "acl office permit 192.0.2.0/24\nservice shop\nhttp\nserver a 10.0.1.1:80\nservice www\nlisten 10.0.0.10:80\nserver b 10.0.1.2:80\n"
		cluster = "cluster shop\npeers 10.0.0.11 10.0.0.12 10.0.0.13\n"
		address = cluster + "vip 192.0.2.1/32 dev lo\n"
	)
	before := map[string]string{ // by keyword, else by topic
		"http": site + "http\n", "routes": site + "http\n", "tls": site + "ssl_certificate a.pem\n",
		"cluster": address + site, "addresses": address + site, "moves": address + site, "tracking": address + site,
		"divert": "service api\nserver a 10.0.0.2:80\nservice www\nlisten 80\nhttp\nserver a 10.0.0.1:80\n",
		"acl":    "listen 80\n", "geoip_db": "listen 80\n",
		"ssl_certificate": site, "ssl_key": site,
		"ssl_servers_ca_file": site + "ssl_servers verify\n", "ssl_servers_name": site + "ssl_servers verify\n",
		"anycast": cluster + site, "stored_config": cluster + "control /run/pen/ctl\n",
		"client_from": site + "http\nacl cdn permit 198.51.100.0/24\n", "request_rate": site + "http\n", "restrictions": site + "http\n",
		"listen": "server a 10.0.1.1:80\n", "peers": "cluster shop\n" + site, "serve_standby": address, "survive": address + "listen 80\n",
	}
	for words, lines := range map[string]string{ // what these keywords need
		"acme_dir":                        "http\n",
		"client_exempt_acl client_prefix": "client_rate 9/1\n",
		"cookie_attributes":               "http\ncookie a\n",
		"health_all_down health_database health_fall health_fast_interval health_interval health_password_file " +
			"health_port health_rise health_timeout health_user on_down": "health postgres\n",
		"health_header health_host": "health http /\n",
		"http_log":                  "http\naccess_log a.log\n",
		"http_log_fields":           "http\naccess_log a.log\nhttp_log\n",
		"notify_run_as":             address + "notify /bin/true\n",
		"queue_timeout":             "queue 5\n",
		"server":                    "balance weighted_roundrobin\n",
		"tarpit_acl":                "dsr_if eth0\n",
		"track_all_down track_expect track_fall track_fast_interval track_host track_interval track_password_file " +
			"track_rise track_run_as track_timeout track_user": address + "track exec /bin/true\ntrack 6379 redis\n",
		"web_anonymous": "control_tokens /tokens\n",
	} {
		for word := range strings.FieldsSeq(words) {
			before[word] = site + lines
		}
	}
	file := filepath.Join(t.TempDir(), "pen.conf")
	line, err := config.ParseArgs([]string{"--check", "--offline", "-F", file})
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range config.Keywords() {
		topic, examples := config.TopicAndExamples(k)
		for _, example := range examples {
			text := cmp.Or(before[k.Name], before[topic], site) + example + "\n"
			if k.Name == "defaults" {
				text += "service more\nlisten 81\nserver c 10.0.1.3:80\n"
			}
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			if report := (checks.Checker{}).Check(t.Context(), line); !report.OK() {
				t.Errorf("%s: %v", k.Name, report)
			}
		}
	}
}
