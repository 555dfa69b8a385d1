package hashkey

import (
	"hash/fnv"
	"net/url"
	"strings"
	"testing"

	"pen/proxy/internal/http1"
	"pen/state"
	"pen/test/lib/tier"
)

var (
	room   = state.HashKey{Source: state.KeyInQuery, Name: "room"}
	tenant = state.HashKey{Source: state.KeyInHeader, Name: "X-Tenant"}
	path   = state.HashKey{Source: state.KeyIsPath}
)

func headOf(target, fields string) []byte {
	return []byte("GET " + target + " HTTP/1.1\r\n" + strings.ReplaceAll(fields, "|", "\r\n") + "\r\n")
}

// reference is the hash that every version must give a value.
func reference(value string) int32 {
	if value == "" {
		return None
	}
	h := fnv.New32a()
	h.Write([]byte(value))
	return max(int32(h.Sum32()>>1), 1)
}

func TestTheKeyOfARequest(t *testing.T) {
	for _, c := range []struct {
		key                  state.HashKey
		target, fields, want string
	}{
		{room, "/?room=a%20b", "", "a b"},
		{room, "/?x=1&room=a+b&room=c", "", "a b"},
		{room, "/?room=a%2Bb=c", "", "a+b=c"},
		{room, "/?room=%2541", "", "%41"},
		{room, "/?room=%zz%4", "", "%zz%4"},
		{room, "/?room=a#b", "", "a"},
		{room, "http://a.test?room=a", "", "a"},
		{room, "/?room=&room=a", "", ""},
		{room, "/?room&room=a", "", ""},
		{room, "/?Room=a&%72oom=a&bedroom=a&rooms=a", "", ""},
		{room, "/#?room=a", "", ""},
		{room, "/room=a", "room: a|", ""},
		{tenant, "/", "x-tenant:  a%20b |X-Tenant: c|", "a%20b"},
		{tenant, "/", "X-Tenant:|X-Tenant: c|", ""},
		{tenant, "/", "X-Tenants: a|", ""},
		{path, "/a%20b?c", "", "/a%20b"},
		{path, "http://a.test/b?c", "", "/b"},
		{path, "*", "", ""},
	} {
		head := headOf(c.target, c.fields)
		if got := Of(c.key, head); got != reference(c.want) {
			t.Errorf("%v in %q: got %d, want the hash of %q", c.key, head, got, c.want)
		}
	}
}

func TestFindingAKeyAllocatesNothing(t *testing.T) {
	head := headOf("/a?b=c&room=%41%zz", "X-Tenant: d|")
	for _, key := range []state.HashKey{room, tenant, path} {
		if n := tier.AllocsPerRun(t, 10, func() { Of(key, head) }); n != 0 {
			t.Errorf("%v: got %v allocations", key, n)
		}
	}
}

// A value that net/url can decode has the hash of what it decodes to.
func FuzzQueryValue(f *testing.F) {
	for _, value := range []string{"a+b", "%41%", "%2541", ""} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		var parser http1.RequestParser
		head, _, event, _ := parser.Next(nil, headOf("/?a=b&room="+value, ""))
		if event != http1.HeadRead {
			return
		}
		for _, key := range []state.HashKey{room, tenant, path} {
			if got := Of(key, head); got < 0 {
				t.Errorf("%v in %q: got %d", key, head, got)
			}
		}
		want, err := url.QueryUnescape(value)
		if err == nil && !strings.ContainsAny(value, "&# ") && Of(room, head) != reference(want) {
			t.Errorf("%q does not have the hash of %q", value, want)
		}
	})
}
