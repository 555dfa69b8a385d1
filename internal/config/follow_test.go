package config

import (
	"strings"
	"testing"
)

func TestFollowIsReadAndWritten(t *testing.T) {
	const web = "listen 80\nserver 0 address 10.0.0.1 port 80\nservice tls\nlisten 443\nserver 0 address 10.0.0.1 port 443\n"
	followed := planned(t, web+"follow default\n")
	if got := followed.View.Service("tls").Follow; got != "default" {
		t.Errorf("got %q", got)
	}
	text := writtenPlan(t, followed)
	if !strings.Contains(text, "\nfollow default\n") {
		t.Errorf("not in\n%s", text)
	}
	if got := planned(t, text+"service tls\nno follow\n").View.Service("tls").Follow; got != "" {
		t.Errorf("taken back: got %q", got)
	}
}
