package config

import (
	"strings"
	"testing"

	"pen/state"
)

func TestClientLimitsAndQueueAreReadAndWritten(t *testing.T) {
	text := "client_conn_max 20\nclient_rate 100/10\nclient_prefix 24 56\nclient_exempt_acl office\nqueue 50\nqueue_timeout 2.5\n"
	plan := planned(t, "listen 80\nacl office permit 10.0.0.0/8\n"+text)
	s := plan.View.Service("")
	limits := state.ClientLimits{ConnMax: 20, Rate: state.Rate{N: 100, Seconds: 10}, Prefix: state.PrefixLengths{IPv4: 24, IPv6: 56}, Exempt: state.List{Name: "office"}}
	if queue := (state.Queue{Places: 50, Timeout: 2500}); s.ClientLimits != limits || s.Queue != queue {
		t.Errorf("got %+v %+v, want %+v %+v", s.ClientLimits, s.Queue, limits, queue)
	}
	written := writtenPlan(t, plan)
	for line := range strings.Lines(text) {
		if !strings.Contains(written, "\n"+line) {
			t.Errorf("%q is not in\n%s", line, written)
		}
	}
	again := planned(t, written+"no client_conn_max\nno client_rate\nno client_exempt_acl\nno queue\nclient_prefix 32 64\nqueue_timeout 30\n").View.Service("")
	if d := state.Defaults(); again.ClientLimits != d.ClientLimits || again.Queue != d.Queue {
		t.Errorf("taken back: got %+v %+v", again.ClientLimits, again.Queue)
	}
	if got := writtenPlan(t, planned(t, "listen 80\n")); strings.Contains(got, "client_rate") || strings.Contains(got, "queue") {
		t.Errorf("defaults are written that nobody has named:\n%s", got)
	}
}

func TestClientLimitMistakes(t *testing.T) {
	for line, want := range map[string]string{
		"client_conn_max 0":        `"0" for client_conn_max, expected a number from 1`,
		"client_rate":              "client_rate without a value",
		"client_rate 100":          `client_rate: "100" is not N/SECONDS, such as 100/10`,
		"client_rate 10/0":         `"10/0" is not N/SECONDS`,
		"client_rate 10/1 5":       "client_rate",
		"client_prefix 64":         "client_prefix",
		"client_prefix 64 24":      "expected the length for IPv4, 1 to 32, and that for IPv6, 1 to 128",
		"client_exempt_acl 10":     "client_exempt_acl",
		"request_rate 10":          `"10" is not N/SECONDS`,
		"request_rate 10/60 log":   "count",
		"client_from X-Real-IP":    "client_from",
		"client_from X-Real-IP: 1": "not a valid header name",
		"client_from Forwarded 1":  "Forwarded is not supported",
		"queue 0":                  `"0" for queue`,
		"queue 1000000":            `"1000000" for queue, expected a number from 1 to 100000`,
		"queue_timeout 0":          `"0" for queue_timeout, expected seconds`,
		"no client_prefix":         `there is no "no client_prefix"`,
		"client_conn_max 5 10":     "client_conn_max",
		"client_rate 10/second":    `"10/second" is not N/SECONDS`,
		"client_prefix /24 /56 /1": "client_prefix",
	} {
		if _, err := ParseReader("test", strings.NewReader(line+"\n")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", line, err, want)
		}
	}
}
