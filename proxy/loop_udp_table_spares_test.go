package proxy

import "testing"

func TestAFlowReusesWhatTheLastOneLeftButNotItsContent(t *testing.T) {
	fs, first, second := flows{engineCounts: new(flowCounts)}, new(frontend), new(frontend)
	query := make([]byte, 12)
	fs.add(0, first, flowKey{client: [16]byte{1}}).queries.Add(query, 0)
	fs.remove(0)
	fl := fs.add(0, second, flowKey{client: [16]byte{2}})
	if len(fl.queries) != 0 || fl.client.count != 1 || fl.client.flows != (flowList{0, 0}) || len(fl.service.clients) != 1 {
		t.Errorf("got %+v of %+v, want one flow of one client, without queries", fl, fl.client)
	}
	if other := fs.add(1, first, flowKey{client: [16]byte{3}}); other.client == fl.client || len(other.service.clients) != 1 {
		t.Errorf("got the clients %v, want none of the other service", other.service.clients)
	}
	if n := testing.AllocsPerRun(100, func() {
		fs.add(2, second, flowKey{client: [16]byte{4}}).queries.Add(query, 0)
		fs.remove(2)
	}); n != 0 {
		t.Errorf("%v allocations for a query, want none", n)
	}
}
