package acl

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oschwald/maxminddb-golang/v2"

	"pen/internal/ticks"
	"pen/proxy/internal/files"
)

// Country is a country: its two letters as one number. 0 is nowhere.
type Country uint16

func parseCountry(code string) Country {
	if len(code) != 2 {
		return 0
	}
	return Country(code[0])<<8 | Country(code[1])
}

// String is the two letters.
func (c Country) String() string {
	if c == 0 {
		return ""
	}
	return string([]byte{byte(c >> 8), byte(c)})
}

// maxDatabaseSize bounds what is read. The databases of countries have some 10 MB, those of
// cities ten times as much.
const maxDatabaseSize = 512 << 20

// checkEvery is how often a file is looked at for a change.
const checkEvery = time.Second

// Countries tells in which country an address is, from a database that every node has
// in a file of its own. The file is read whole: who copies a new one over it would
// change a mapped one under the reader. A file that is no good changes nothing.
type Countries struct {
	log      *slog.Logger
	db       atomic.Pointer[database] // nil: no country is known
	reads    atomic.Uint64            // files taken
	failures atomic.Uint64            // files that were no good

	mu      sync.Mutex   // guards what follows; held while a file is read
	current databaseFile // in use
	next    databaseFile // read for a change that is yet to come
}

// databaseFile is what came of reading a file.
type databaseFile struct {
	file  string        // empty: none
	stamp []files.Stamp // of the file when it was read
	db    *database     // nil: it was no good
	err   error         // why
}

// database is a database that was read.
type database struct {
	reader    *maxminddb.Reader
	countries map[uintptr]Country // by the place of the record
	buildTime time.Time
}

// Country returns the country of an address. A nil database knows none.
func (g *Countries) Country(addr netip.Addr) Country {
	if g == nil {
		return 0
	}
	b := g.db.Load()
	if b == nil {
		return 0
	}
	r := b.reader.Lookup(addr)
	if !r.Found() {
		return 0
	}
	return b.countries[r.Offset()]
}

// Prepare reads a file that use will be told of, and tells what is wrong with it.
func (g *Countries) Prepare(file string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if file == "" || file == g.current.file {
		return nil
	}
	g.next = readDatabaseFile(file)
	return g.next.err
}

// SetFile makes file the one to look into; if it was not read before, it is read now.
// The error tells why it is no good. Then the one before stays in force.
func (g *Countries) SetFile(file string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	next := g.next
	g.next = databaseFile{}
	switch {
	case file == g.current.file:
		return nil
	case file == "":
		g.current = databaseFile{}
		g.db.Store(nil)
		return nil
	case file != next.file:
		next = readDatabaseFile(file)
	}
	return g.apply(next)
}

// reloadIfChanged looks whether the file has changed, and reads it if so.
func (g *Countries) reloadIfChanged() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.current.file == "" || files.Same(g.current.stamp, files.Stamps(g.current.file)) {
		return
	}
	if err := g.apply(readDatabaseFile(g.current.file)); err != nil {
		g.log.Warn("GeoIP database not usable; the previous one stays in use", "err", err)
		return
	}
	g.log.Info("GeoIP database reloaded", "file", g.current.file, "made", g.current.db.buildTime)
}

// apply brings what was read into force. The caller holds mu.
func (g *Countries) apply(e databaseFile) error {
	g.current = e
	if e.err != nil {
		g.failures.Add(1)
		return e.err
	}
	g.reads.Add(1)
	g.db.Store(e.db)
	return nil
}

func readDatabaseFile(file string) databaseFile {
	e := databaseFile{file: file, stamp: files.Stamps(file)} // the stamp first: what changes while it is read is seen the next time
	e.db, e.err = readDatabase(file)
	return e
}

// Watch looks after the file until ctx ends. It does so from here, and not when a
// client comes, because a file system may make one wait.
func (g *Countries) Watch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(ticks.Until(checkEvery)):
			g.reloadIfChanged()
		}
	}
}

// CountryStats are the figures of the database on this node.
type CountryStats struct {
	Known    bool   // there is one; without, no country matches
	Reads    uint64 // files taken into use
	Failures uint64 // files that were no good
}

// Stats returns the figures.
func (g *Countries) Stats() CountryStats {
	return CountryStats{g.db.Load() != nil, g.reads.Load(), g.failures.Load()}
}

// NewCountries returns one that knows no country yet.
func NewCountries(log *slog.Logger) *Countries { return &Countries{log: log} }

// CheckCountries tells why a file is no database of countries.
func CheckCountries(file string) error {
	_, err := readDatabase(file)
	return err
}

// readDatabase reads a database. Every record is looked at, so that what can not be
// read is known now and not when a client comes; and only the countries of them are
// kept by their places, so that a look-up decodes nothing.
func readDatabase(file string) (*database, error) {
	raw, err := files.Read(file, maxDatabaseSize)
	if err != nil {
		return nil, err
	}
	b, err := parseDatabase(raw)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	return b, nil
}

func parseDatabase(raw []byte) (b *database, err error) {
	reader, err := maxminddb.OpenBytes(raw)
	if err != nil {
		return nil, fmt.Errorf("is no database of MaxMind's kind: %w", err)
	}
	b = &database{reader: reader, countries: map[uintptr]Country{}, buildTime: time.Unix(int64(reader.Metadata.BuildEpoch), 0)}
	known := false
	for r := range reader.Networks() {
		if err := r.Err(); err != nil {
			return nil, err
		}
		if _, there := b.countries[r.Offset()]; there {
			continue
		}
		at, err := countryOf(r)
		if err != nil {
			return nil, err
		}
		b.countries[r.Offset()] = at
		known = known || at != 0
	}
	if !known {
		return nil, errors.New("has no countries: take one of the kind GeoLite2-Country")
	}
	return b, nil
}

// countryOf returns the country of a record: where the address is used, or else
// where its owner is registered. MaxMind and DB-IP have the code within the country,
// IPinfo has it beside the name or in its place.
func countryOf(r maxminddb.Result) (Country, error) {
	var record map[string]any
	if err := r.Decode(&record); err != nil {
		return 0, err
	}
	for _, key := range []string{"country", "registered_country", "country_code"} {
		code, ok := record[key].(string)
		if within, deeper := record[key].(map[string]any); deeper {
			code, ok = within["iso_code"].(string)
		}
		if at := parseCountry(code); ok && at != 0 {
			return at, nil
		}
	}
	return 0, nil
}
