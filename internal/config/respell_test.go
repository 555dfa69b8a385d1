package config

import (
	"strings"
	"testing"
)

func TestChangesHaveTheWordsOfTheFile(t *testing.T) {
	const head = "service web\nlisten 80\nhttp\ntracking 0\non_down_after 4\n"
	bare := plan(t, read(t, head)).View
	for _, line := range []string{
		"sticky off", "sticky cookie route", "balance leastconn", "balance weighted_roundrobin", "balance prio", "balance weight",
		"balance hash", "balance hash machine", "weighted_roundrobin", "server a 10.0.0.1:80", "server a [2001:db8::1]:80 max 5 prio 2",
		"server a /run/a.sock backup", "server 0 address 10.0.0.1 port 80", "header request set A no cookie",
	} {
		reply := ""
		for _, d := range Differences(bare, plan(t, read(t, head+line+"\n")).View) {
			reply += map[bool]string{false: "- ", true: "+ "}[d.Second] + d.Line + "\n"
		}
		if got, want := RespellChanges(reply), "+ service web "+line+"\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRespellingKeepsTheRestOfAReply(t *testing.T) {
	for reply, want := range map[string]string{
		"- roundrobin\n+ no roundrobin  # 12:00 root\n": "- sticky off  # 12:00 root\n",
		"- no hash\n+ hash  # 12:00 root\nrevision 2\n": "+ balance hash  # 12:00 root\nrevision 2\n",
		"+ service a\n- no http\n+ http\n+\n":           "+ service a\n- no http\n+ http\n+\n",
	} {
		if got := RespellChanges(reply); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func FuzzRespellChanges(f *testing.F) {
	f.Add("- service a no hash\n+ server 0 acl 0 address ::1 port 80 name a  # root\n+ server \nrevision 2")
	f.Fuzz(func(t *testing.T, reply string) {
		if got := RespellChanges(reply + "\nend"); !strings.HasSuffix(got, "end") {
			t.Errorf("the last line is lost: %q", got)
		}
	})
}
