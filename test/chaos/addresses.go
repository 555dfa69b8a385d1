//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"pen/test/lib/lab"
)

// Reloads add and remove virtual addresses beside those that the observers watch. An address that
// was added stays until a later round removes it, so that it meets all other faults.

// extras are those addresses, one of each family.
var extras = [...]netip.Prefix{netip.MustParsePrefix("10.0.0.9/24"), netip.MustParsePrefix("fd00:0:0:a::9/64")}

// readdress adds or removes one of the extras, or both. Node after node reloads, and may fail to.
func (p *play) readdress(s strike, _ int) (func() error, error) {
	which := [...][]netip.Prefix{extras[:1], extras[1:], extras[:]}[s.draw%3]
	for _, a := range which {
		p.Config = withAddress(p.Config, a, !hasAddress(p.Config, a))
	}
	return nil, p.spread(p.addressesAsConfigured, s.draw>>2)
}

// addressesAsConfigured gives a node's file the extras of p.Config.
func (p *play) addressesAsConfigured(file string) string {
	for _, a := range extras {
		file = withAddress(file, a, hasAddress(p.Config, a))
	}
	return file
}

func vipLine(a netip.Prefix) string { return "vip " + a.String() + "\n" }

func hasAddress(file string, a netip.Prefix) bool { return strings.Contains(file, vipLine(a)) }

func withAddress(file string, a netip.Prefix, has bool) string {
	if file = strings.Replace(file, vipLine(a), "", 1); has {
		file += vipLine(a)
	}
	return file
}

// reloadAll has these nodes reload, however long it takes.
func (p *play) reloadAll(nodes []int) (err error) {
	for _, n := range nodes {
		err = errors.Join(err, p.persist([]int{n}, "reload"))
	}
	return err
}

// missAddress adds an address while a node is off. The node comes back with its old file, and has
// to say that it lacks the address. Then it gets the new file.
func (p *play) missAddress(s strike, n int) (func() error, error) {
	a := extras[s.draw%2]
	configure := func(nodes []int, has bool) error {
		p.Config = withAddress(p.Config, a, has)
		for _, i := range nodes {
			if err := p.edit(i, p.addressesAsConfigured); err != nil {
				return err
			}
		}
		return p.reloadAll(nodes)
	}
	if err := errors.Join(configure(p.all(), false), p.extrasServed()); err != nil {
		return nil, err
	}
	again, err := p.end(n, func() { p.Pen(p.Nodes[n]).Signal(syscall.SIGKILL) })
	err = errors.Join(err, configure(p.rest(n), true), p.extrasServed(), again())
	err = errors.Join(err, p.until([]int{n}, func(s status) bool {
		return slices.ContainsFunc(s.Members, func(m member) bool { return m.Self && !m.Eligible && strings.Contains(m.Why, a.Addr().String()) })
	}), p.extrasServed())
	return func() error { return configure([]int{n}, true) }, err
}

// extrasTime is how long the extras may take to be as the files say. Nodes compare their files once
// a second, and the address of a node that was killed with its guard lives for ten.
const extrasTime = 15 * time.Second

// extrasServed waits until each extra of p.Config is on the holder and serves a client, and no
// node has any other. Besides the holder only a draining node may have them.
func (p *play) extrasServed() (err error) {
	for end := time.Now().Add(extrasTime); time.Now().Before(end); time.Sleep(50 * ms) {
		if err = p.checkExtras(); err == nil {
			return nil
		}
	}
	return fmt.Errorf("after %v: %w", extrasTime, err)
}

func (p *play) checkExtras() error {
	owner := p.owner()
	if owner < 0 {
		return errors.New("nobody holds the addresses")
	}
	all := p.statuses()
	for n, node := range p.Nodes {
		has, err := node.Run(context.Background(), "ip", "-brief", "addr")
		if err != nil {
			return err
		}
		for _, a := range extras {
			want := n == owner && hasAddress(p.Config, a)
			switch got := strings.Contains(has, " "+a.Addr().String()+"/"); {
			case got && !want && hasAddress(p.Config, a) && all[n].draining():
			case got && !want:
				return fmt.Errorf("%s has %v, and is not the holder or has removed it from its file", node.Name, a.Addr())
			case want && !got:
				return fmt.Errorf("%s is the holder and lacks %v", node.Name, a.Addr())
			case want:
				if err := p.fetch(a.Addr()); err != nil {
					return fmt.Errorf("%s holds %v, and no client is served there: %w", node.Name, a.Addr(), err)
				}
			}
		}
	}
	return nil
}

// fetch makes one request. The router asks anew who has the address: it may have been cut off when
// that was announced, and has had no traffic by which to find out.
func (p *play) fetch(a netip.Addr) error {
	if _, err := p.RunClient(context.Background(), "ip", "neigh", "flush", "to", a.String()); err != nil {
		return err
	}
	c, err := p.Connect(netip.AddrPortFrom(a, lab.Port).String(), 500*ms)
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(time.Second))
	if _, err := io.WriteString(c, "GET / HTTP/1.0\r\n\r\n"); err != nil {
		return err
	}
	answer, err := io.ReadAll(io.LimitReader(c, 4096))
	if err == nil && !strings.Contains(string(answer), " 200 ") {
		err = fmt.Errorf("the answer is %q", answer)
	}
	return err
}
