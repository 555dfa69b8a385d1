package certs

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"
)

// configForClient finds the certificate for a client that has said hello: that of the server name which it
// asks for (SNI), or else the one for everybody.
func (t *Store) configForClient(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if t.main == nil {
		return nil, ErrNoCertificate
	}
	if t.set.SNIPath != "" {
		for _, name := range fileNames(hello.ServerName) {
			l, err := t.certForName(name)
			if err != nil {
				return nil, err
			}
			if l != nil {
				return forConn(l.withTicketKeys(t.keys), hello), nil
			}
		}
	}
	return forConn(t.main.latest(t, "").withTicketKeys(t.keys), hello), nil
}

// certForName returns the certificate of a file name in the directory of names, nil if
// there is none.
func (t *Store) certForName(name string) (*loadedCert, error) {
	if w := t.certsByName.get(name); w != nil {
		if l := w.latest(t, name); !w.removed.Load() {
			return l, nil
		}
		t.certsByName.drop(name)
	}
	w := &watchedCert{sources: namedSources(&t.set, name)}
	if _, err := os.Stat(w.sources.certificate); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err := w.load(t, name); err != nil {
		if t.certsByName.shouldLog(name, time.Now()) {
			t.log.Warn("cannot load the certificate of a server name", "service", t.service, "name", name, "err", err)
		}
		return nil, fmt.Errorf("%w: %w", ErrNoCertificate, err)
	}
	t.certsByName.put(name, w)
	return w.loaded.Load(), nil
}

// wildcard begins the files of a certificate for every name one label longer
// than the rest says: _.example.com.crt is for www.example.com.
const wildcard = "_"

// maxName is the length of the longest host name that there is.
const maxName = 253

// fileNames returns the names under which the certificate for a host is looked
// for: its own, then that of the wildcard above it. There are none for what is no
// host name: whatever a client sends, it never leads out of the directory.
func fileNames(host string) (names []string) {
	host = strings.ToLower(host)
	if !hostName(host) {
		return nil
	}
	names = append(names, host)
	if _, rest, ok := strings.Cut(host, "."); ok && strings.Contains(rest, ".") {
		names = append(names, wildcard+"."+rest)
	}
	return names
}

// hostName reports whether s is made of labels of letters, digits, '-' and '_' with
// dots between them, and is not a label that stands for others.
func hostName(s string) bool {
	if s == "" || len(s) > maxName {
		return false
	}
	for label := range strings.SplitSeq(s, ".") {
		if label == "" || label == wildcard || len(label) > 63 || label[0] == '-' {
			return false
		}
		for i := range len(label) {
			switch c := label[i]; {
			case 'a' <= c && c <= 'z', '0' <= c && c <= '9', c == '-', c == '_':
			default:
				return false
			}
		}
	}
	return true
}
