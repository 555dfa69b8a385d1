package proxy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/base/wait"
	"pen/proxy/internal/files"
	"pen/proxy/internal/linefile"
	"pen/proxy/internal/policy"
	"pen/state"
)

const (
	maxLineFile        = 4 << 20
	lineFileCheckEvery = 500 * time.Millisecond
)

// lineFile is the file of a `path` or `auth` line: users, keys, or the texts of a condition. All lines that
// read one file in the same format share one lineFile.
type lineFile struct {
	key     lineFileKey
	current atomic.Pointer[linefile.Contents] // the file's last valid version; nil: none yet
	fault   atomic.Pointer[error]             // points to the last reload's error, which may be nil

	mu         sync.Mutex // serializes reloads, and guards the fields below; requests never take it
	read, seen []files.Stamp
	seenAt     time.Time
}

// A lineFileKey identifies a file, and the format in which it is read.
type lineFileKey struct {
	fileKey
	kind linefile.Kind
}

func lineFileKeyOf(stored *state.Files, line state.Restriction) lineFileKey {
	return lineFileKey{fileKeyOf(stored, line.File()), linefile.KindOf(line)}
}

func (k lineFileKey) load() (*linefile.Contents, error) {
	text, err := k.fsys.Read(k.name, maxLineFile)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", k.kind, err)
	}
	contents, err := linefile.Parse(k.kind, text)
	if err != nil {
		return nil, fmt.Errorf("%s: read %s: %w", k.kind, k.name, err)
	}
	return contents, nil
}

// openLineFile reads a file. It never fails, so that a file that is missing now is still watched.
func openLineFile(key lineFileKey) (*lineFile, error) {
	u := &lineFile{key: key}
	_ = u.reload() // an error is kept in u.fault
	// A file stored in a revision is never read again. Its source is dropped, since an idle client may
	// keep u long after the revision is replaced.
	u.key.fsys = files.Source{}
	return u, nil
}

// fileOf returns the file of a line that has one.
func (s *serviceFiles) fileOf(stored *state.Files, line state.Restriction) *lineFile {
	u, _ := s.lineFiles.Get(lineFileKeyOf(stored, line))
	return u
}

// lineFileOpener returns the function with which package policy opens the files of a revision's lines.
func (s *serviceFiles) lineFileOpener(stored *state.Files) policy.OpenLineFile {
	return func(line state.Restriction, old policy.LineFile) (policy.LineFile, error) {
		u := s.fileOf(stored, line)
		former, _ := old.(*lineFile)
		return u, u.succeed(former)
	}
}

// Current implements policy.LineFile.
func (u *lineFile) Current() *linefile.Contents { return u.current.Load() }

// succeed makes u inherit the remembered passwords of old, the file that it replaces. old may be nil.
// It returns an error if u has no valid version.
func (u *lineFile) succeed(old *lineFile) error {
	contents := u.current.Load()
	if contents == nil {
		return *u.fault.Load()
	}
	if old != nil {
		contents.Inherit(old.current.Load())
	}
	return nil
}

// reload reads the file again. After an error, the version that was read before stays in force.
func (u *lineFile) reload() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.read = files.Stamps(u.key.name)
	contents, err := u.key.load()
	u.fault.Store(&err)
	if err == nil {
		contents.Inherit(u.current.Load())
		u.current.Store(contents)
	}
	return err
}

// needsReload reports whether the file has changed or was unreadable for lack of permission, and has
// since stayed unchanged for a moment. It waits because htpasswd empties the file before it writes.
func (u *lineFile) needsReload() bool {
	now := files.Stamps(u.key.name)
	u.mu.Lock()
	defer u.mu.Unlock()
	if !files.Same(now, u.seen) {
		u.seen, u.seenAt = now, time.Now()
	}
	return (!files.Same(now, u.read) || errors.Is(*u.fault.Load(), fs.ErrPermission)) &&
		time.Since(u.seenAt) >= lineFileCheckEvery/2
}

// localLineFiles returns the files of the service's lines that are on this machine's disk, and so can
// change without a new revision.
func (f *frontend) localLineFiles() (all []*lineFile) {
	for _, u := range f.policy.LocalFiles() {
		all = append(all, u.(*lineFile))
	}
	return all
}

// watchLineFiles reloads f's localLineFiles when they change, until ctx ends. It sleeps while f has
// none.
func (f *frontend) watchLineFiles(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.hasLineFiles:
		}
		for len(f.localLineFiles()) > 0 && wait.Sleep(ctx, lineFileCheckEvery) {
			for _, u := range f.localLineFiles() {
				if !u.needsReload() {
					continue
				}
				before := *u.fault.Load()
				if err := u.reload(); err != nil && fmt.Sprint(before) != err.Error() {
					f.log.Warn("cannot read the file of a path or auth line: its former version stays", "service", f.name, "err", err)
				}
			}
		}
	}
}

// LineFileFaults returns an error for each local file of a service's lines whose last reload failed.
func (p *Proxy) LineFileFaults(service string) (all []error) {
	if f := p.frontend(service); f != nil {
		for _, u := range f.localLineFiles() {
			if err := *u.fault.Load(); err != nil {
				all = append(all, err)
			}
		}
	}
	return all
}

// UserNames returns a digest of the names, or of the texts, in each local file of a line that is in force.
// Password hashes are left out, since each run of htpasswd gives a different hash, and so are keys.
func (p *Proxy) UserNames() map[string]string {
	all := map[string]string{}
	for _, f := range *p.frontends.Load() {
		for _, u := range f.localLineFiles() {
			if contents := u.current.Load(); contents != nil {
				all[u.key.name] = fmt.Sprintf("%.8x", sha256.Sum256([]byte(strings.Join(contents.Entries(), ":"))))
			}
		}
	}
	return all
}

// CheckLineFile returns the number of names or texts in the File of a line, or why it cannot be used.
func CheckLineFile(stored *state.Files, line state.Restriction) (int, error) {
	contents, err := lineFileKeyOf(stored, line).load()
	if err != nil {
		return 0, err
	}
	return len(contents.Entries()), nil
}

// CompareUsers returns the users that the stored File of a line gains from one revision to the next, and those
// whose password or keys change. A version that is missing or invalid has no users.
func CompareUsers(line state.Restriction, current, next *state.Files) (added, changed []string) {
	empty, _ := linefile.Parse(linefile.KindOf(line), nil)
	was, _ := lineFileKeyOf(current, line).load()
	now, _ := lineFileKeyOf(next, line).load()
	return cmp.Or(now, empty).Since(cmp.Or(was, empty))
}

// A Credential is a line of a file of users or keys.
type Credential = linefile.Credential

// Credentials returns the lines in the contents of the File of `auth basic` or `auth bearer`, unchecked.
func Credentials(line state.Restriction, contents []byte) []Credential {
	return linefile.Credentials(linefile.KindOf(line), contents)
}

// ListedTexts returns the texts in the contents of a condition's file, sorted and in lower case.
func ListedTexts(contents []byte) ([]string, error) {
	list, err := linefile.Parse(linefile.Texts, contents)
	if err != nil {
		return nil, err
	}
	return list.Entries(), nil
}
