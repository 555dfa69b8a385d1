package state

import (
	"errors"
	"fmt"
	"io"
)

// Restore replaces the state with the snapshot in r, which must have nothing after it. On error the
// state is unchanged.
func (m *Machine) Restore(r io.Reader) error {
	v, err := readSnapshot(r)
	if err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}
	m.publish(v, true)
	return nil
}

func readSnapshot(r io.Reader) (*View, error) {
	br, err := newBlockReader(r)
	if err != nil {
		return nil, err
	}
	var s restorer
	for {
		b, err := br.block()
		if err != nil {
			return nil, err
		}
		if len(b) == 0 {
			break
		}
		if err := s.block(b[0], b[1:]); err != nil {
			return nil, fmt.Errorf("block at byte %d: %w", br.at, err)
		}
	}
	if err := s.end(); err != nil {
		return nil, err
	}
	for _, service := range s.draft.view.Services {
		service.clients.countExpired()
	}
	return &s.draft.view, br.end()
}

// restorer builds a state from the blocks of a snapshot, one at a time.
type restorer struct {
	draft   *viewDraft
	tables  int    // number of affinity tables met in the snapshot so far
	missing uint64 // clients of the current affinity table that are still to be read
	last    uint32
}

func (r *restorer) block(kind byte, b []byte) error {
	c := &coder{buf: b, reading: true}
	switch {
	case kind == blockHead && r.draft == nil:
		r.head(c)
	case kind == blockSettings && r.draft != nil && r.tables == 0:
		return r.settings(b)
	case kind == blockTable && r.draft != nil && r.missing == 0:
		r.table(c)
	case kind == blockClients && r.tables > 0:
		for len(c.buf) > 0 && c.err == nil {
			r.client(c)
		}
	default:
		return fmt.Errorf("a block of kind %q does not belong here", kind)
	}
	if c.err == nil && len(c.buf) > 0 {
		c.fail("%d bytes too many", len(c.buf))
	}
	return c.err
}

func (r *restorer) head(c *coder) {
	var h snapshotHead
	h.code(c)
	if c.err != nil {
		return
	}
	v, err := h.view()
	if err != nil {
		c.err = err
		return
	}
	r.draft = &viewDraft{view: *v, copied: map[string]bool{}}
	for _, service := range v.Services {
		r.draft.copied[service.Name] = true
	}
}

func (r *restorer) settings(b []byte) error {
	c, err := Decode(b)
	if err != nil {
		return err
	}
	for _, o := range c.Ops {
		switch o.(type) {
		case Set, SetServer, SetNumbers, AppendACL, AppendNamedACL,
			SetRoute, SetDivert, SetHeader, SetHealthHeader, SetRestriction,
			PutCertificate, AddRevision, SetDiscovery, SetTarget, SetBan:
		default:
			return fmt.Errorf("%v: does not belong here", o)
		}
		if err := r.draft.apply(o); err != nil {
			return fmt.Errorf("%v: %w", o, err)
		}
	}
	return nil
}

func (r *restorer) table(c *coder) {
	services := r.draft.view.Services
	if r.tables == len(services) {
		c.fail("more tables than services")
		return
	}
	t := services[r.tables].clients
	var horizon uint32
	c.uint32(&horizon)
	c.uint64(&r.missing, MaxClients)
	t.resize(services[r.tables].ClientsMax)
	if c.err == nil && r.missing > uint64(t.Max()) {
		c.fail("%d clients in %d slots", r.missing, t.Max())
	}
	if c.err != nil {
		return
	}
	t.horizon.Store(horizon)
	t.index.resize(int(r.missing))
	r.tables++
	r.last = 0
}

func (r *restorer) client(c *coder) {
	var s snapshotClient
	s.code(c, &r.last)
	if c.err != nil {
		return
	}
	t := r.draft.view.Services[r.tables-1].clients
	k := keyOf(s.client)
	h := t.index.hash(k)
	switch _, _, known, _ := t.find(k, h); {
	case r.missing == 0:
		c.fail("more clients than announced")
	case known:
		c.fail("client %v is there twice", s.client)
	case int64(s.slot) >= t.max.Load() || !t.free.has(s.slot):
		c.fail("client %v: slot %d is taken or does not exist", s.client, s.slot)
	case s.server < None || s.server >= MaxServers:
		c.fail("client %v: server %d is outside %d..%d", s.client, s.server, None, MaxServers-1)
	default:
		t.put(s.slot, k, h, dataOf(k, s.server, s.used))
		t.pushOldest(s.slot)
		r.missing--
	}
}

func (r *restorer) end() error {
	switch {
	case r.draft == nil:
		return errors.New("it is empty")
	case r.tables < len(r.draft.view.Services):
		return errors.New("a client table is missing")
	case r.missing > 0:
		return fmt.Errorf("%d clients are missing", r.missing)
	}
	return nil
}

// view returns the view that the snapshot's head block describes. Its services have default settings
// and no clients yet.
func (h *snapshotHead) view() (*View, error) {
	v := &View{
		Index:         h.index,
		Time:          Time(h.time),
		Seed:          h.seed,
		nextServiceID: h.next,
		requests:      h.requests,
		level:         h.level,
		tickets:       h.tickets,
		changes:       h.changes,
	}
	for i, n := range h.drained {
		if (i > 0 && n <= h.drained[i-1]) || n == "" || checkName(n) != nil {
			return nil, fmt.Errorf("drained node %q: bad name or out of order", n)
		}
		v.drained = append(v.drained, n)
	}
	if v.Time < 0 || v.Time > maxTime {
		return nil, fmt.Errorf("time %d is outside 0..%d", v.Time, maxTime)
	}
	if len(h.services) == 0 || h.services[0].name != DefaultService {
		return nil, fmt.Errorf("the first service is not %q", DefaultService)
	}
	ids := map[uint32]bool{}
	for _, s := range h.services {
		if err := checkName(s.name); err != nil || s.name == "" {
			return nil, fmt.Errorf("service %q: bad name", s.name)
		}
		if v.hasService(s.name) || ids[s.id] || s.id >= h.next {
			return nil, fmt.Errorf("service %q: its name or ID %d is not unique", s.name, s.id)
		}
		ids[s.id] = true
		v.Services = append(v.Services, newService(s.name, s.id))
	}
	return v, nil
}

// hasService reports whether there is a service of that name.
func (v *View) hasService(name string) bool { return v.Service(name) != nil }
