package state

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestParsePorts(t *testing.T) {
	var scattered []string
	for i := range maxPortRanges + 1 {
		scattered = append(scattered, fmt.Sprint(1+2*i))
	}
	for text, want := range map[string]string{
		"":                           "",
		"21000-21100 20":             "20 21000-21100",
		"5 4 6-8 7-9 11":             "4-9 11",
		"65535 65533-65534":          "65533-65535",
		"1-4096":                     "1-4096",
		"1-4096 5000":                "error: more than 4096 ports",
		"0-9":                        "error: \"0-9\" is no port",
		"65536":                      "error: \"65536\" is no port",
		"5-":                         "error: \"5-\" is no port",
		"9-5":                        "error: range 9-5 ends before",
		strings.Join(scattered, " "): "error: more than 256 separate",
	} {
		p, err := ParsePorts(text)
		if got := p.String(); err == nil && got != want || err != nil && (want == "" || !strings.HasPrefix("error: "+err.Error(), want)) {
			t.Errorf("%.30q: got %q, %v; want %s", text, got, err, want)
		}
	}
}

func FuzzParsePorts(f *testing.F) {
	f.Add("20 21000-21100 65535", uint16(21100))
	f.Add("9-5 -", uint16(0))
	f.Fuzz(func(t *testing.T, text string, port uint16) {
		p, err := ParsePorts(text)
		if err != nil {
			return
		}
		named := slices.ContainsFunc(strings.Fields(text), func(word string) bool {
			var first, last uint16
			n, _ := fmt.Sscanf(word, "%d-%d", &first, &last)
			return port == first || n == 2 && first <= port && port <= last
		})
		all := slices.Collect(p.All())
		if p.Has(port) != named || slices.Contains(all, port) != named || len(all) != p.Len() || p.Len() > MaxPorts {
			t.Errorf("%q gives %v with %d ports; port %d is named: %v", text, p, p.Len(), port, named)
		}
		if again, err := ParsePorts(p.String()); again != p || err != nil || checkText(p.String()) != nil {
			t.Errorf("%v is read back as %v, %v", p, again, err)
		}
	})
}

func listenOps(port uint16, further string) []Op {
	l := Listen{fmt.Sprint(port), netip.AddrPortFrom(netip.IPv4Unspecified(), port)}
	return []Op{Set{"", OptListen, Bind(l)}, Set{"", OptFurtherPorts, Text(further)}}
}

func serverOnPort(i int, port uint16, same bool) Op {
	ip := netip.AddrFrom4([4]byte{10, 0, 1, byte(i + 10)})
	return SetServer{"", i, FieldAddress | FieldPort | FieldSamePort, Server{Address: Address{ip.String(), ip}, Port: port, SamePort: same}}
}

// portsOfServers lists the port of each server, from the emergency server on; a star means SamePort.
func portsOfServers(v *View) string {
	var all []string
	for i, s := Emergency, v.Service(""); i < len(s.Servers); i++ {
		if server := s.Server(i); server != nil {
			all = append(all, fmt.Sprint(server.Port)+map[bool]string{true: "*"}[server.SamePort])
		}
	}
	return strings.Join(all, " ")
}

func TestServersWithoutAPortFollowTheListener(t *testing.T) {
	m := New()
	d := appDiscovery
	d.Port, d.SamePort = 21, true
	applyAt(t, m, 1000, append(listenOps(21, "100-200"), SetLevel{9}, serverOnPort(Emergency, 21, true), serverOnPort(0, 21, true), serverOnPort(1, 21, false),
		SetDiscovery{Discovery: d}, targetAt(2, "10.0.0.1", 1000))...)
	first := m.View()
	same(t, "at first", portsOfServers(first), "21* 21* 21 21*")

	restored := New()
	if err := restored.Restore(strings.NewReader(string(saved(t, m)))); err != nil {
		t.Fatal(err)
	}
	same(t, "from a snapshot", portsOfServers(restored.View()), "21* 21* 21 21*")

	applyAt(t, m, 2000, listenOps(22, "100-200")...)
	same(t, "with another first port", portsOfServers(m.View()), "22* 22* 21 22*")
	same(t, "the target", m.View().Service("").Targets[2].Port, uint16(22))
	applyAt(t, m, 3000, listenOps(23, "")...)
	same(t, "with one port", portsOfServers(m.View()), "23 23 21 23")
	same(t, "the earlier view", portsOfServers(first), "21* 21* 21 21*")

	applyAt(t, m, 4000, Diff(m.View(), first)...)
	same(t, "reverted", portsOfServers(m.View()), "21* 21* 21 21*")

	applyAt(t, m, 5000, Set{"", OptListen, Bind(Listen{Text: "/run/ftp"})}, Set{"", OptFurtherPorts, Text("")})
	same(t, "on a Unix socket", portsOfServers(m.View()), "21 21 21 21")
}

func TestMergeTakesPortAndFlagFromOneSide(t *testing.T) {
	view := func(port uint16, further string, servers ...Op) *View {
		m := New()
		applyAt(t, m, 1000, append(listenOps(port, further), servers...)...)
		return m.View()
	}
	for name, c := range map[string]struct {
		base, want, have *View
		ports            string
	}{
		"the file drops a port that a command has changed": {
			view(21, "99", serverOnPort(0, 21, false)), view(21, "99", serverOnPort(0, 21, true)), view(21, "99", serverOnPort(0, 2121, false)), "21*",
		},
		"the file keeps a server on the former first port": {
			view(21, "99", serverOnPort(0, 21, true)), view(22, "99", serverOnPort(0, 21, false)), view(21, "99", serverOnPort(0, 21, true)), "21",
		},
		"a command's server follows the file's listener": {view(21, "99"), view(22, "99"), view(21, "99", serverOnPort(0, 21, true)), "22*"},
		"a command has removed the further ports":        {view(21, "99"), view(21, "99", serverOnPort(0, 21, true)), view(21, ""), "21"},
	} {
		merged, err := c.have.Preview(Command{Ops: Merge(c.base, c.want, c.have)})
		if err != nil {
			t.Fatal(err)
		}
		same(t, name, portsOfServers(merged), c.ports)
	}
}

func TestTheTextOfFurtherPortsIsNoListenLine(t *testing.T) {
	got := Set{Service: "ftp", Option: OptFurtherPorts, Value: Text("21000-21100")}.String()
	if want := "service ftp further_ports 21000-21100"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
