package config

import (
	"strings"
	"testing"
)

func TestVIPLabel(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.10/24 label eth0:1":             "10.0.0.10/24 label eth0:1",
		"10.0.0.10/24 label eth0:1 dev eth0":    "10.0.0.10/24 dev eth0 label eth0:1",
		"10.0.0.10/24 dev eth0 label eth0:1":    "10.0.0.10/24 dev eth0 label eth0:1",
		"10.0.0.10/24 dev eth0 label":           "label without a name, such as eth0:1",
		"10.0.0.10/24 label a label b":          "label is given twice",
		"10.0.0.10/24 dev a dev b":              "dev is given twice",
		"2001:db8::1/64 label eth0:1":           "only IPv4 addresses have a label",
		"10.0.0.10/24 label enp0s31f6:database": `"enp0s31f6:database" cannot be a label, expected at most 15 characters, such as eth0:1`,
	} {
		v, err := parseVIP(strings.Fields(text))
		got := v.String()
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
