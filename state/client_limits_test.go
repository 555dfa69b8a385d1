package state

import "testing"

func TestClientLimitsAndQueue(t *testing.T) {
	m := New()
	d := Defaults()
	if d.ClientLimits.Any() || d.Queue.Places != 0 {
		t.Errorf("a new service has limits: %+v %+v", d.ClientLimits, d.Queue)
	}
	for _, c := range []struct {
		option Option
		value  Value
		want   string // of the value that is kept; empty: refused
	}{
		{OptClientConnMax, Int(20), "20"},
		{OptClientConnMax, Int(-1), ""},
		{OptClientRate, Text("100/10"), "100/10"},
		{OptClientRate, Text("100"), ""},
		{OptClientRate, Text("0/10"), ""},
		{OptClientRate, Text("10/0"), ""},
		{OptClientRate, Text("+1/1"), ""},
		{OptClientRate, Text("1/99999"), ""},
		{OptClientPrefix, Text("/24 /56"), "24 56"},
		{OptClientPrefix, Text("24"), ""},
		{OptClientPrefix, Text("64 32"), ""},
		{OptClientPrefix, Text("0 64"), ""},
		{OptRequestRate, Text("10/60"), "10/60"},
		{OptRequestRate, Text("10/60 count"), "10/60 count"},
		{OptRequestRate, Text("10/60 log"), ""},
		{OptRequestRate, Text(" count"), ""},
		{OptClientFrom, Text("X-Real-IP cdn"), "X-Real-IP cdn"},
		{OptClientFrom, Text("X-Real-IP 9"), "X-Real-IP 9"},
		{OptClientFrom, Text("X-Real-IP 10"), ""},
		{OptClientFrom, Text("X-Real-IP "), ""},
		{OptClientExempt, Int(3), "3"},
		{OptClientExempt, Int(ACLs), ""},
		{OptClientExemptList, Text("office"), "office"},
		{OptQueue, Int(100), "100"},
		{OptQueue, Int(MaxQueue + 1), ""},
		{OptQueueTimeout, Int(500), "500"},
		{OptQueueTimeout, Int(0), ""},
	} {
		o := Set{"", c.option, c.value}
		before := m.View().Services[0].Get(c.option)
		err := m.Apply(Command{Ops: []Op{o}}).Err
		got := m.View().Services[0].Get(c.option)
		if c.want == "" && (err == nil || got != before) || c.want != "" && (err != nil || got.String() != c.want) {
			t.Errorf("%v %v: got %v, %v; want %q", c.option, c.value, got, err, c.want)
		}
	}
	want := m.View().Services[0].Settings
	if got := restored(t, saved(t, m)).View().Services[0].Settings; got != want {
		t.Errorf("restored: got %+v, want %+v", got, want)
	}
}
