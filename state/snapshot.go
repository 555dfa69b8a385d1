package state

import (
	"fmt"
	"io"
	"slices"
	"sync"
)

// Snapshot is the state at one moment. It shares the pages of the affinity tables with the Machine.
// Until the snapshot is released, the Machine copies such a page (40 KiB) before it changes it.
type Snapshot struct {
	view   *View
	tables []frozenTable // the affinity table of each service, in the order of view.Services
	once   sync.Once
}

// frozenTable is an affinity table at one moment.
type frozenTable struct {
	table   *Table
	pages   frozenPages
	newest  link
	size    uint64
	horizon uint32
}

// The kinds of blocks of a snapshot, in the order in which they come.
const (
	blockHead     = 'h' // the snapshotHead: index, time, services, seed and more
	blockSettings = 's' // an encoded command that produces some of the settings
	blockTable    = 't' // begins the affinity table of the next service
	blockClients  = 'c' // clients of the current affinity table, the most recent first
)

// Snapshot returns the state as it is now. It takes some microseconds and locks nothing, and later
// commands do not affect the result. The caller must release it.
func (m *Machine) Snapshot() *Snapshot {
	s := &Snapshot{view: m.View()}
	for _, v := range s.view.Services {
		t := v.clients
		s.tables = append(s.tables, frozenTable{
			table: t, pages: t.pages.freeze(), newest: t.newest,
			size: uint64(t.size.Load()), horizon: t.horizon.Load(),
		})
	}
	return s
}

// Release ends the copy-on-write for this snapshot. It may be called by any goroutine and more than
// once, but not concurrently with WriteTo.
func (s *Snapshot) Release() {
	s.once.Do(func() {
		for _, t := range s.tables {
			t.table.pages.release()
		}
		s.tables = nil
	})
}

// Index returns the number of the last command in the snapshot.
func (s *Snapshot) Index() uint64 { return s.view.Index }

// Level returns the level of the state in the snapshot.
func (s *Snapshot) Level() Level { return s.view.Level() }

// WriteTo writes the snapshot in the form that Restore reads. It may run concurrently with any
// method of the Machine, but not after Release.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) {
	bw := newBlockWriter(w)
	s.writeHead(bw)
	if err := s.writeSettings(bw); err != nil {
		return bw.n, err
	}
	for i := range s.tables {
		s.tables[i].write(bw)
	}
	bw.block(nil)
	return bw.n, bw.err
}

func (s *Snapshot) writeHead(w *blockWriter) {
	c := &coder{buf: []byte{blockHead}}
	h := newSnapshotHead(s.view)
	h.code(c)
	w.block(c.buf)
}

// writeSettings writes the settings as commands that produce them.
func (s *Snapshot) writeSettings(w *blockWriter) error {
	ops := slices.Concat(
		settingsOf(s.view),
		TargetOps(s.view),
		marksOf(s.view),
		MissingBans(&View{}, s.view, 0),
	)
	ops = append(ops, certificatesOf(s.view)...)
	parts := slices.Collect(slices.Chunk(ops, 1000))
	// Each revision gets a command of its own, since together they could exceed MaxCommand.
	for _, r := range s.view.revisions {
		parts = append(parts, []Op{AddRevision{r}})
	}
	for _, part := range parts {
		b, err := Command{Ops: part}.Append([]byte{blockSettings})
		if err != nil {
			return fmt.Errorf("snapshot: %w", err)
		}
		w.block(b)
	}
	return nil
}

// settingsOf returns the operations that produce v's settings, given that its services already
// exist with default settings.
func settingsOf(v *View) []Op {
	bare := &View{}
	for _, s := range v.Services {
		bare.Services = append(bare.Services, &Service{Name: s.Name, Settings: Defaults()})
	}
	return Diff(bare, v)
}

func marksOf(v *View) []Op {
	var ops []Op
	for _, s := range v.Services {
		for i := Abuse; i < len(s.Servers); i++ {
			server := s.Server(i)
			switch {
			case server == nil ||
				(server.FailedAt == 0 && server.OutUntil == 0 && server.Down == Down{} && server.Silent == Down{}):
			case !v.Level().hasOutUntil():
				ops = append(ops, SetServer{s.Name, i, FieldFailedAt, Server{FailedAt: server.FailedAt}})
			default:
				ops = append(ops, SetServer{s.Name, i, runtimeFields, Server{
					FailedAt: server.FailedAt,
					OutUntil: server.OutUntil,
					Down:     server.Down,
					Silent:   server.Silent,
				}})
			}
		}
	}
	return ops
}

func (t *frozenTable) write(w *blockWriter) {
	c := &coder{buf: []byte{blockTable}}
	c.uint32(&t.horizon)
	c.uint64(&t.size, MaxClients)
	w.block(c.buf)

	c.buf = append(c.buf[:0], blockClients)
	var last uint32
	for at := t.newest; at != 0; {
		r, o := t.pages.at(at.slot())
		s := snapshotClient{
			slot:   at.slot(),
			client: r.key().addr(),
			server: r.data.server(),
			used:   r.data.used(),
		}
		s.code(c, &last)
		if len(c.buf) > blockSize-64 {
			w.block(c.buf)
			c.buf = c.buf[:1]
		}
		at = o.older
	}
	if len(c.buf) > 1 {
		w.block(c.buf)
	}
}

// WriteSettings writes the snapshot without its clients, in the format of WriteTo.
func (s *Snapshot) WriteSettings(w io.Writer) (int64, error) {
	return s.view.WriteSettings(w)
}

// WriteSettings writes the view as a snapshot without clients.
func (v *View) WriteSettings(w io.Writer) (int64, error) {
	bare := &Snapshot{view: v, tables: make([]frozenTable, len(v.Services))}
	return bare.WriteTo(w)
}
