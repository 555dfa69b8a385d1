package state

import (
	"bytes"
	"encoding/hex"
	"net/netip"
	"testing"
)

func TestAKeyAndAnAddressWithItsBitsAreTwoClients(t *testing.T) {
	room := KeyClient([]byte("abc"))
	if bits := room.As16(); hex.EncodeToString(bits[:]) != "ba7816bf8f01cfea414140de5dae2223" {
		t.Fatalf("got %x, want the first half of the SHA-256", bits)
	}
	mapped := keyClientOf(netip.MustParseAddr("10.0.0.1").As16())
	want := map[netip.Addr]int{room: 0, room.WithZone(""): 1, mapped: 1, netip.MustParseAddr("10.0.0.1"): 0}
	m := New()
	visits := Visits{Service: m.View().Service("").ID}
	for client, server := range want {
		visits.Clients = append(visits.Clients, Visit{Client: client, Server: server})
	}
	c, err := Decode(encoded(t, Command{Ops: []Op{SetLevel{keyLevel}, SetServer{"", 1, FieldPort, Server{Port: 80}}, visits}}))
	if err != nil {
		t.Fatal(err)
	}
	if r := m.Apply(c); r.Err != nil {
		t.Fatal(r.Err)
	}
	for _, m := range []*Machine{m, restored(t, saved(t, m))} {
		table := m.View().Service("").Clients()
		for client, server := range want {
			if e, ok := table.Lookup(client); !ok || e.Client != client || e.Server != server {
				t.Errorf("%v: got %+v, want server %d", client, e, server)
			}
		}
	}
}

func TestKeepKnownKeys(t *testing.T) {
	known, placeless, unknown := KeyClient([]byte("a")), KeyClient([]byte("b")), KeyClient([]byte("c"))
	m := New()
	id := m.View().Service("").ID
	before := Visits{id, []Visit{{Client: known}, {Client: placeless, Server: None}, {Client: client(1)}}}
	if r := m.Apply(Command{Ops: []Op{SetLevel{keyLevel}, SetServer{"", 1, FieldPort, Server{Port: 80}}, before}}); r.Err != nil {
		t.Fatal(r.Err)
	}
	for who, want := range map[netip.Addr]int{known: KeepServer, placeless: 1, unknown: 1, client(1): 1} {
		visits := []Visit{{Client: who, Server: 1}}
		if m.View().KeepKnownKeys(Command{Ops: []Op{Visits{id + 1, visits}, Visits{id, visits}}}); visits[0].Server != want {
			t.Errorf("%v: got server %d, want %d", who, visits[0].Server, want)
		}
	}
}

func TestKeysNeedTheirLevel(t *testing.T) {
	m := New()
	m.Apply(Command{Ops: []Op{SetLevel{keyLevel - 1}}})
	clients := []Visit{{Client: client(1), Server: None}, {Client: KeyClient([]byte("a")), Server: None}}
	for _, o := range []Op{Visits{m.View().Service("").ID, clients}, SetClients{"", clients}} {
		if got := RequiredLevel([]Op{o}); got != keyLevel {
			t.Errorf("%v: got level %d, want %d", o, got, keyLevel)
		}
		if r := m.Apply(Command{Ops: []Op{o}}); r.Err == nil {
			t.Errorf("%v is applied at level %d", o, m.View().Level())
		}
	}
	if got := RequiredLevel([]Op{Visits{1, clients[:1]}}); got != 1 {
		t.Errorf("addresses alone: got level %d, want 1", got)
	}
}

func TestAKeyHasOneEncoding(t *testing.T) {
	room := KeyClient([]byte("a"))
	own, zoned := &coder{}, &coder{}
	own.client(&room)
	zoned.addr(&room)
	if bits := room.As16(); !bytes.Equal(own.buf, append([]byte{8}, bits[:]...)) {
		t.Errorf("got %x, want kind 8 and the digest", own.buf)
	}
	for _, bad := range [][]byte{zoned.buf, own.buf[:16]} {
		r := &coder{buf: bad, reading: true}
		if r.client(new(netip.Addr)); r.err == nil {
			t.Errorf("%x is accepted", bad)
		}
	}
}

func TestStickinessIsMergedAsAWhole(t *testing.T) {
	keyed, cookie := Defaults(), Defaults()
	keyed.HTTP.Key, cookie.HTTP.Cookie = KeySource{Name: "room"}, "a"
	for _, c := range [][2]Settings{{keyed, cookie}, {cookie, keyed}} {
		file, running := c[0], c[1]
		got := running
		if got.mergeMethod(new(Defaults()), &file, &running); got.stickiness() != file.stickiness() {
			t.Errorf("got %+v, want the file's %+v", got.stickiness(), file.stickiness())
		}
	}
}

func FuzzParseKeySource(f *testing.F) {
	for _, text := range []string{"", "query room", "header X-Tenant", "query a[b]", "query a=b", "header a:", "cookie a", "query "} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if k, err := ParseKeySource(text); err == nil && (k.String() != text || checkText(text) != nil) {
			t.Errorf("%q is accepted as %q", text, k)
		}
	})
}
