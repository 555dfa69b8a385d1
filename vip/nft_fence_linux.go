package vip

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// errFenceLost means that a renewal came too late, or that another program has deleted the tables.
var errFenceLost = errors.New("the kernel lease had run out")

// netlinkTimeout bounds the wait for the kernel's answer to one batch.
const netlinkTimeout = time.Second

// netlinkBuffer is the size limit of the buffers of the fence's netlink socket. A transaction is sent
// as one message, and the kernel queues all replies before the first is read. If they do not fit, the
// tables are made but the call fails, and nobody would open the fence.
const netlinkBuffer = 4 << 20

// A fence is a pair of nftables tables that enforce the lease in the kernel. Packets to and from
// the addresses, and ARP and neighbour answers for them, pass only while a set element with a
// timeout exists. The sets are empty while the addresses are not held, so it is closed by default.
//
// A fence is not safe for concurrent use.
type fence struct {
	addrs      []netip.Addr
	lease      time.Duration
	tick       time.Duration // the length of a jiffy
	dropPorts  []Port        // ports dropped even while the fence is open, see DropPorts
	placements []placement   // the addresses that get requestRules
	without    omissions

	conn  *nftables.Conn
	nl    *netlink.Conn // the socket under conn, for setting deadlines
	quick *nftSocket    // for frequent requests: renewals, and reading packet and change counters

	packets      packetRenewal
	transactions uint64 // renewals by transaction since prepareRenewals last read the count

	arp, inet *nftables.Table
	// An element of pass4 or pass6 lets the address's packets through. An element of answer4 or
	// answer6 lets the kernel answer ARP requests and neighbour solicitations for it.
	pass4, pass6, answer4, answer6 *nftables.Set

	passing, answering phase

	ruleCount  int      // number of rules when the fence's tables were last built
	rules      []ruleID // the fence's rules, as read right after its tables were last built
	checkedAt  time.Time
	generation uint32 // nftables' change counter when the rules were last verified
	ownChanges uint32 // the fence's own transactions since the field generation was set
}

// A phase is the state of one of the fence's nftables sets: opened if it has our elements, closed if
// it has none, or unknown.
type phase int

const (
	unknown phase = iota
	closed
	opened
)

// newFence returns a fence for addrs, and changes nothing in the kernel. lease is the fence timeout;
// it may be zero if the caller does not build or renew the fence.
func newFence(table string, addrs []netip.Addr, lease time.Duration) *fence {
	f := &fence{
		addrs: addrs, lease: lease, tick: tick(),
		arp:  &nftables.Table{Name: table, Family: nftables.TableFamilyARP},
		inet: &nftables.Table{Name: table, Family: nftables.TableFamilyINet},
	}
	// Each set needs an id that is unique within a batch. For an id of 0, the library would take one
	// from a global counter that has no lock.
	var id uint32
	set := func(t *nftables.Table, name string, key nftables.SetDatatype) *nftables.Set {
		id++
		return &nftables.Set{Table: t, ID: id, Name: name, KeyType: key, HasTimeout: true, Dynamic: true}
	}
	f.answer4 = set(f.arp, "answer_v4", nftables.TypeIPAddr)
	f.answer6 = set(f.inet, "answer_v6", nftables.TypeIP6Addr)
	f.pass4 = set(f.inet, "pass_v4", nftables.TypeIPAddr)
	f.pass6 = set(f.inet, "pass_v6", nftables.TypeIP6Addr)
	return f
}

// sets returns the two answer sets, and then the two pass sets.
func (f *fence) sets() []*nftables.Set {
	return []*nftables.Set{f.answer4, f.answer6, f.pass4, f.pass6}
}

// tick is the length of a jiffy. The kernel counts timeouts in whole ones.
func tick() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGetres(unix.CLOCK_MONOTONIC_COARSE, &ts); err != nil {
		return 10 * time.Millisecond
	}
	return time.Duration(ts.Nano())
}

// flush sends the batch. After an error it drops the connection, so that a late reply is not
// mistaken for the reply to the next request.
func (f *fence) flush(batch func(*nftables.Conn)) error {
	if err := f.dial(); err != nil {
		return err
	}
	if err := f.limitRequest(); err != nil {
		return err
	}
	batch(f.conn)
	err := f.conn.Flush()
	if err != nil {
		f.disconnect()
		return err
	}
	f.ownChanges++
	return nil
}

// limitRequest sets the deadline for sending the next request. Reads get none: the library reads only what
// has arrived, and would repeat a read whose deadline has passed for ever.
func (f *fence) limitRequest() error {
	return f.nl.SetWriteDeadline(time.Now().Add(netlinkTimeout))
}

func (f *fence) dial() error {
	if f.conn != nil {
		return nil
	}
	keep := func(c *netlink.Conn) error {
		f.nl = c
		// The default buffer sizes are enough for a few addresses, so a refusal is no error yet.
		_, _ = c.SetWriteBuffer(netlinkBuffer), c.SetReadBuffer(netlinkBuffer)
		return nil
	}
	conn, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(keep))
	if err != nil {
		return err
	}
	quick, err := openNFTSocket()
	if err != nil {
		_ = conn.CloseLasting()
		return err
	}
	f.conn = conn
	f.quick = quick
	return nil
}

func (f *fence) disconnect() {
	if f.conn != nil {
		_ = f.conn.CloseLasting() // a close error is harmless, since no data can be lost
		f.quick.close()
		f.conn = nil
		f.nl = nil
		f.quick = nil
	}
}

// build recreates the tables and opens them as open does, in one transaction, so that existing
// tables are replaced without a gap.
func (f *fence) build(left time.Duration, answer bool) error {
	end := time.Now().Add(left)
	var pass time.Duration
	var wantPass, wantAnswer phase
	f.passing = unknown
	f.answering = unknown
	err := f.flushWithTables(func(c *nftables.Conn) {
		pass, wantPass, wantAnswer = f.wanted(time.Until(end), answer)
		f.setElements(c, closed, wantAnswer, pass, f.answer4, f.answer6)
		f.setElements(c, closed, wantPass, pass, f.pass4, f.pass6)
	})
	if err != nil {
		return fmt.Errorf("make nftables table %s: %w", f.inet.Name, err)
	}
	f.passing = wantPass
	f.answering = wantAnswer
	f.packets = packetRenewal{socket: f.packets.socket} // the renewal rules went with the old tables
	f.packets.noteTransaction(pass)
	gen, err := f.readGeneration()
	if err != nil {
		return err
	}
	rules, err := f.list()
	if err != nil {
		return err
	}
	f.rules, f.generation, f.ownChanges, f.checkedAt = rules, gen, 0, time.Now()
	return nil
}

// omissions are the optional rules that a fence lacks, each with the kernel's reason.
type omissions struct {
	requests   error // why the kernel refused requestRules; a user namespace may not rewrite packets
	forwarding error // why the kernel refused addForwardingRules, which needs nft_fib_inet and nft_ct
}

// flushWithTables creates the tables and sends batch in the same transaction. If the kernel refuses
// optional rules, it tries again without them, and records that in f.without for later calls.
func (f *fence) flushWithTables(batch func(*nftables.Conn)) error {
	var err error
	try := func(without omissions) (refusal error) {
		f.without = without
		err = f.flush(func(c *nftables.Conn) {
			f.addTables(c)
			batch(c)
		})
		if refusal = kernelRefusal(err); refusal != nil {
			err = refusal
		}
		return refusal
	}
	first := try(f.without)
	if first == nil {
		return err
	}
	if forwarding := try(omissions{requests: first}); forwarding != nil {
		if requests := try(omissions{forwarding: forwarding}); requests != nil {
			_ = try(omissions{requests, forwarding}) // try stores the outcome in err
		}
	}
	return err
}

// kernelRefusal returns the kernel's reason for rejecting a transaction, which the library repeats
// for each rule. It returns nil for errors that may be temporary.
func kernelRefusal(err error) error {
	if code, ok := errors.AsType[unix.Errno](err); ok && code != unix.ENOMEM && code != unix.ENOBUFS {
		return code
	}
	return nil
}

// rewritten returns the placements for which there are requestRules.
func (f *fence) rewritten() []placement {
	if f.without.requests != nil {
		return nil
	}
	return f.placements
}

// checkSupport tests for nf_tables by creating and deleting the tables in one transaction, which
// changes nothing.
func (f *fence) checkSupport() error {
	defer f.disconnect()
	return f.flushWithTables(func(c *nftables.Conn) {
		c.DelTable(f.arp)
		c.DelTable(f.inet)
	})
}

// remove deletes the tables.
func (f *fence) remove() error {
	defer f.disconnect()
	err := f.flush(func(c *nftables.Conn) {
		for _, t := range []*nftables.Table{f.arp, f.inet} {
			c.AddTable(t)
			c.DelTable(t)
		}
	})
	if err != nil {
		return fmt.Errorf("delete nftables table %s: %w", f.inet.Name, err)
	}
	return nil
}

// open lets packets pass for left, at most f.lease, and lets the kernel answer for as long if
// answer is set. A zero duration closes the fence.
//
// An open fence is renewed only if it is still open in the kernel; otherwise open returns errFenceLost
// and leaves it closed. So a process that was frozen between its decision and this call cannot reopen
// a fence that has closed.
func (f *fence) open(left time.Duration, answer bool) error {
	pass, wantPass, wantAnswer := f.wanted(left, answer)
	passing, answering := f.passing, f.answering
	if passing == closed && wantPass == closed && answering == closed {
		return nil
	}
	// The phases of the sets are unknown until the kernel has confirmed the change.
	f.passing = unknown
	f.answering = unknown
	var err error
	if passing == opened && wantPass == opened && answering == wantAnswer {
		err = f.renew(pass, answer)
	} else {
		err = f.flush(func(c *nftables.Conn) {
			f.setElements(c, answering, wantAnswer, pass, f.answer4, f.answer6)
			f.setElements(c, passing, wantPass, pass, f.pass4, f.pass6)
		})
		f.packets.noteTransaction(pass)
	}
	if errors.Is(err, unix.ENOENT) {
		return errFenceLost
	}
	if err != nil {
		return fmt.Errorf("renew kernel lease: %w", err)
	}
	f.passing = wantPass
	f.answering = wantAnswer
	return nil
}

// renew extends the timeouts of an open fence, by packets if possible.
func (f *fence) renew(pass time.Duration, answer bool) error {
	end := time.Now().Add(pass)
	sets := f.sets()
	if !answer {
		sets = sets[2:]
	}
	if done, err := f.renewByPackets(sets, pass); done || err != nil {
		return err
	}
	if err := f.dial(); err != nil {
		return err
	}
	// Waiting for lost packets has used up part of the lease.
	if pass = time.Until(end).Round(time.Millisecond); pass < f.tick {
		return errFenceLost // the kernel could round less than a jiffy to a timeout that never ends
	}
	if err := f.quick.renew(sets, f.addrs, pass); err != nil {
		f.disconnect()
		return err
	}
	f.packets.noteTransaction(pass)
	f.transactions++
	f.ownChanges++
	return nil
}

func (f *fence) wanted(left time.Duration, answer bool) (pass time.Duration, wantPass, wantAnswer phase) {
	pass, wantPass, wantAnswer = elementTimeout(left, f.lease, f.tick), closed, closed
	if pass > 0 {
		wantPass = opened
		if answer {
			wantAnswer = opened
		}
	}
	return pass, wantPass, wantAnswer
}

// setElements queues the changes that take the two sets from phase have to phase want.
func (f *fence) setElements(c *nftables.Conn, have, want phase, pass time.Duration, four, six *nftables.Set) {
	if have == closed && want == closed {
		return
	}
	var elements, lasting [2][]nftables.SetElement
	for _, a := range f.addrs {
		i := b2i(a.Is6())
		elements[i] = append(elements[i], nftables.SetElement{Key: a.AsSlice(), Timeout: pass})
		lasting[i] = append(lasting[i], nftables.SetElement{Key: a.AsSlice(), Timeout: time.Hour})
	}
	for i, set := range []*nftables.Set{four, six} {
		if len(elements[i]) == 0 {
			continue
		}
		if have != opened || want != opened {
			// Add the elements first so that the deletion cannot fail. Their long timeout keeps
			// them from expiring within the transaction, outside of which they are never visible.
			_ = c.SetAddElements(set, lasting[i])
		}
		_ = c.SetDeleteElements(set, elements[i])
		if want == opened {
			_ = c.SetAddElements(set, elements[i])
		}
	}
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

// stopAnswers stops ARP and neighbour answers, and lets packets pass for the given time regardless
// of the lease. It works from any state.
func (f *fence) stopAnswers(pass time.Duration) error {
	f.passing = unknown
	f.answering = unknown
	return f.flush(func(c *nftables.Conn) {
		f.setElements(c, unknown, closed, 0, f.answer4, f.answer6)
		f.setElements(c, unknown, opened, pass, f.pass4, f.pass6)
	})
}

// close stops both packets and answers, from any state.
func (f *fence) close() error {
	f.passing = unknown
	f.answering = unknown
	return f.open(0, false)
}
