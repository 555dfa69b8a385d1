package logs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"pen/internal/base/inet"
	"pen/internal/base/wait"
	"pen/internal/config"
)

// The times between two lookups of a receiver's name. Lines are lost until it has a first address, as when
// the receiver's container starts after pen's.
const (
	resolveInterval    = time.Minute
	unresolvedInterval = 2 * time.Second
)

// lookupFunc returns the addresses of a host, as config.LookupHost does.
type lookupFunc func(ctx context.Context, host string, inUse []netip.Addr) ([]netip.Addr, error)

func systemLookup(ctx context.Context, host string, inUse []netip.Addr) ([]netip.Addr, error) {
	return config.LookupHost(ctx, net.DefaultResolver, host, inUse)
}

// remoteSyslog is a spool.Target that sends each line to a receiver as one datagram, in the format
// of RFC 5424.
type remoteSyslog struct {
	log    *slog.Logger
	lookup lookupFunc
	host   string
	port   uint16
	origin string // the header's fields after the time

	lookUpNow wait.Signal
	looked    chan struct{} // closed when the first lookup has ended
	cancel    context.CancelFunc
	resolving sync.WaitGroup

	mu      sync.Mutex // guards the next two
	address netip.Addr // the last one that the host had; zero: none yet
	failure error      // of the latest lookup

	// Owned by the caller of Write.
	conn *net.UDPConn // nil: not connected
	peer netip.Addr   // of conn
}

// startRemoteSyslog returns at once. A name is resolved in the background until Close.
func startRemoteSyslog(log *slog.Logger, lookup lookupFunc, host string, port uint16) *remoteSyslog {
	ctx, cancel := context.WithCancel(context.Background())
	machine, _ := os.Hostname() // the header may lack it
	r := &remoteSyslog{
		log: log, lookup: lookup, host: host, port: port,
		origin:    fmt.Sprintf(" %s pen %d access - ", headerHostname(machine), os.Getpid()),
		lookUpNow: wait.NewSignal(), looked: make(chan struct{}), cancel: cancel,
	}
	if literal, ok := inet.ParseAddr(host); ok {
		r.address = literal
		close(r.looked)
		return r
	}
	r.resolving.Go(func() { r.keepResolving(ctx) })
	return r
}

// headerHostname returns name if RFC 5424 allows it as a HOSTNAME, and otherwise the nil value.
func headerHostname(name string) string {
	unprintable := func(c rune) bool { return c <= ' ' || c > '~' }
	if name == "" || len(name) > 255 || strings.ContainsFunc(name, unprintable) {
		return "-"
	}
	return name
}

func (r *remoteSyslog) keepResolving(ctx context.Context) {
	r.resolve(ctx)
	close(r.looked)
	for {
		interval := resolveInterval
		if address, _ := r.receiver(); !address.IsValid() {
			interval = unresolvedInterval
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(interval):
		case <-r.lookUpNow:
		}
		r.resolve(ctx)
	}
}

// resolve looks the host up once. The address in use stays if the lookup fails, and also if it is
// one of several, so that the lines do not alternate between receivers.
func (r *remoteSyslog) resolve(ctx context.Context) {
	address, before := r.receiver()
	var inUse []netip.Addr
	if address.IsValid() {
		inUse = append(inUse, address)
	}
	all, err := r.lookup(ctx, r.host, inUse)
	switch {
	case err != nil:
	case len(all) == 0:
		err = fmt.Errorf("lookup %s: no address", r.host)
	case !slices.Contains(all, address):
		address = all[0]
	}
	if err != nil && before == nil && ctx.Err() == nil {
		r.log.Warn("the receiver of the access log can not be resolved, and is tried again", "host", r.host, "err", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.address = address
	r.failure = err
}

// receiver returns the host's last address, and the error of the latest lookup.
func (r *remoteSyslog) receiver() (netip.Addr, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.address, r.failure
}

// Write waits for the first lookup, so that the spool keeps the lines of a process's first moments.
func (r *remoteSyslog) Write(lines []byte) (lost int, err error) {
	<-r.looked
	lost = bytes.Count(lines, []byte{'\n'})
	if err := r.connect(); err != nil {
		return lost, err
	}
	datagram := append(appendTime([]byte("<14>1 "), time.Now()), r.origin...) // facility user, severity info
	header := len(datagram)
	for line := range bytes.Lines(lines) {
		datagram = append(datagram[:header], line[:len(line)-1]...)
		if err := r.send(datagram); err != nil {
			r.disconnect() // the socket's source address may have left this machine
			return lost, err
		}
		lost--
	}
	return 0, nil
}

// connect makes conn a socket to the host's last address.
func (r *remoteSyslog) connect() error {
	address, failure := r.receiver()
	if !address.IsValid() {
		return failure
	}
	if r.conn != nil && r.peer == address {
		return nil
	}
	r.disconnect()
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(address, r.port)))
	if err != nil {
		return err
	}
	r.conn = conn
	r.peer = address
	return nil
}

func (r *remoteSyslog) send(datagram []byte) error {
	_ = r.conn.SetWriteDeadline(time.Now().Add(queueSend)) // fails only on a closed socket, as Write does then
	_, err := r.conn.Write(datagram)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		_, err = r.conn.Write(datagram) // the error was for an earlier datagram (ICMP)
	}
	return err
}

func (r *remoteSyslog) disconnect() {
	if r.conn != nil {
		r.conn.Close()
		r.conn = nil
	}
}

// SetDeadline ends the lookups at end, and with them a Write that waits for the first one.
func (r *remoteSyslog) SetDeadline(end time.Time) { time.AfterFunc(time.Until(end), r.cancel) }

func (r *remoteSyslog) Close() error {
	r.cancel()
	r.resolving.Wait()
	r.disconnect()
	return nil
}
