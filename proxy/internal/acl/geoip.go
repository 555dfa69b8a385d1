package acl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oschwald/maxminddb-golang/v2"

	"pen/internal/base/ticks"
	"pen/internal/base/wait"
	"pen/proxy/internal/files"
)

// Country is a two-letter country code packed into a number. 0 means unknown.
type Country uint16

func parseCountry(code string) Country {
	if len(code) != 2 {
		return 0
	}
	return Country(code[0])<<8 | Country(code[1])
}

// String returns the two-letter code, or "" for an unknown country.
func (c Country) String() string {
	if c == 0 {
		return ""
	}
	return string([]byte{byte(c >> 8), byte(c)})
}

// maxDatabaseSize is the largest GeoIP file that is read, in bytes. Country databases have about 10 MB,
// city databases ten times as much.
const maxDatabaseSize = 512 << 20

// A MaxMind database ends with its metadata, which begins with a marker and has a limited size.
const (
	metadataMarker  = "\xAB\xCD\xEFMaxMind.com"
	maxMetadataSize = 128 << 10
)

// checkEvery is how often the GeoIP file is checked for changes.
const checkEvery = time.Second

// Countries maps addresses to countries, using a GeoIP database file local to each node. The file
// is read into memory, not mapped: copying a new database over it would change a mapping under the
// reader. An invalid file leaves the previous database in use.
type Countries struct {
	log      *slog.Logger
	db       atomic.Pointer[database] // nil: no country is known
	reads    atomic.Uint64            // files loaded
	failures atomic.Uint64            // files rejected

	mu      sync.Mutex   // guards what follows; held while a file is read
	current databaseFile // the file last passed to apply, even if invalid; zero: no file is set
	next    databaseFile // the GeoIP file that Prepare has read for a coming SetFile
}

// databaseFile is the result of reading a file.
type databaseFile struct {
	file  string        // the name of the GeoIP database file; empty: no file
	stamp []files.Stamp // the file's metadata just before it was read
	db    *database     // nil: the GeoIP file is invalid
	err   error         // why the GeoIP file is invalid
}

// database is a GeoIP database in memory, with the country of each record already decoded.
type database struct {
	reader    *maxminddb.Reader
	countries map[uintptr]Country // by the offset of a record in the GeoIP database
	buildTime time.Time
}

// Country returns the country of an address, or 0 if it is unknown. g may be nil.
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

// Prepare reads a file ahead of SetFile and returns an error if it is unusable. It does nothing if the
// name is empty or names the current file.
func (g *Countries) Prepare(file string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if file == "" || file == g.current.file {
		return nil
	}
	g.next = readDatabaseFile(file)
	return g.next.err
}

// SetFile switches to file, reading it unless Prepare already has. On error the previous database
// stays in use.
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

// reloadIfChanged reads the file again if it has changed.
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

// apply puts a file that was read into use, unless it is invalid. The caller holds mu.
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
	e := databaseFile{file: file, stamp: files.Stamps(file)} // stamp first, so a change during the read is seen next time
	e.db, e.err = readDatabase(file)
	return e
}

// Watch reloads the file when it changes, until ctx ends. This is kept off the clients' path
// because file system calls can block.
func (g *Countries) Watch(ctx context.Context) {
	for wait.Sleep(ctx, ticks.Until(checkEvery)) {
		g.reloadIfChanged()
	}
}

// CountryStats are the statistics of the GeoIP database on this node.
type CountryStats struct {
	Known    bool   // a database is loaded; without one, no country matches
	Reads    uint64 // files loaded
	Failures uint64 // files rejected
}

// Stats returns whether a database is loaded, and how many files were loaded and rejected.
func (g *Countries) Stats() CountryStats {
	return CountryStats{g.db.Load() != nil, g.reads.Load(), g.failures.Load()}
}

// NewCountries returns a Countries that has no database until SetFile is called.
func NewCountries(log *slog.Logger) *Countries { return &Countries{log: log} }

// CheckCountries returns an error if file is not a usable country database.
func CheckCountries(file string) error {
	_, err := readDatabase(file)
	return err
}

// readDatabase reads a database. It decodes every record now, so that corruption is found at load
// time, and keeps each record's country by offset, so that a lookup decodes nothing.
func readDatabase(file string) (*database, error) {
	// A wrong file within the size limit could still use up the memory.
	tail, err := files.ReadTail(file, maxDatabaseSize, maxMetadataSize)
	if err != nil {
		return nil, err
	}
	if !bytes.Contains(tail, []byte(metadataMarker)) {
		return nil, fmt.Errorf("read %s: is not a MaxMind database", file)
	}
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
		return nil, fmt.Errorf("is not a MaxMind database: %w", err)
	}
	b = &database{
		reader:    reader,
		countries: map[uintptr]Country{},
		buildTime: time.Unix(int64(reader.Metadata.BuildEpoch), 0),
	}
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
		return nil, errors.New("has no countries: use a database such as GeoLite2-Country")
	}
	return b, nil
}

// countryOf returns the country of a record: where the address is used, or else where its owner is
// registered. MaxMind and DB-IP nest the code in a "country" map; IPinfo has it in "country_code"
// or as "country" itself.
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
