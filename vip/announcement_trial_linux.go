package vip

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"sync"
	"time"

	"pen/internal/host/neigh"
)

// TryAnnouncing announces one of this machine's own addresses on each interface that has virtual
// addresses. That is harmless: neighbours already map the address to this machine.
func TryAnnouncing(addresses []Address) (all []Announced, err error) {
	links, own, err := trialLinks(addresses)
	if err != nil {
		return nil, err
	}
	for i, l := range links {
		s, err := openLinkSocket(l, own[i].Is4(), own[i].Is6(), func(string, []byte, time.Time) {})
		if err != nil {
			return all, fmt.Errorf("announce on %s: %w", l.Name, err)
		}
		sent, began := 0, time.Now()
		for _, after := range trialOffsets {
			time.Sleep(time.Until(began.Add(after)))
			if err = s.send(neigh.Gratuitous(l.MAC, own[i])); err != nil {
				break
			}
			sent++
		}
		s.close()
		if err != nil {
			return all, fmt.Errorf("announce on %s: %w", l.Name, err)
		}
		all = append(all, Announced{own[i], sent})
	}
	return all, nil
}

// An AnnouncementCounter counts other machines' announcements until Close.
type AnnouncementCounter struct {
	sockets []*linkSocket

	mu    sync.Mutex // guards what follows
	heard map[netip.Addr]int
}

// CountAnnouncements begins to count on the interfaces of the addresses.
func CountAnnouncements(addresses []Address) (*AnnouncementCounter, error) {
	links, own, err := trialLinks(addresses)
	if err != nil {
		return nil, err
	}
	a := &AnnouncementCounter{heard: map[netip.Addr]int{}}
	for i, l := range links {
		s, err := openLinkSocket(l, own[i].Is4(), own[i].Is6(), a.hear)
		if err != nil {
			a.Close()
			return nil, fmt.Errorf("listen on %s: %w", l.Name, err)
		}
		a.sockets = append(a.sockets, s)
	}
	return a, nil
}

// maxHeard bounds the number of addresses counted: any machine can announce any address.
const maxHeard = 1024

func (a *AnnouncementCounter) hear(_ string, frame []byte, _ time.Time) {
	m, ok := neigh.Parse(frame)
	if !ok || !m.Claims() || m.Sender.Is4() && m.Sender != m.Target || m.Sender.Is6() && !m.Reply {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, known := a.heard[m.Sender]; known || len(a.heard) < maxHeard {
		a.heard[m.Sender]++
	}
}

// Heard is how often each address was announced.
func (a *AnnouncementCounter) Heard() map[netip.Addr]int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.heard)
}

// Close stops counting.
func (a *AnnouncementCounter) Close() {
	for _, s := range a.sockets {
		s.close()
	}
}

// trialLinks are the interfaces of the addresses, each with an address of this machine in the same
// subnet.
func trialLinks(addresses []Address) (links []link, own []netip.Addr, err error) {
	all, have, err := readKernel()
	if err != nil {
		return nil, nil, err
	}
	targets, err := resolve(addresses, all, have)
	if err != nil {
		return nil, nil, err
	}
	seen := map[string]bool{}
	for _, t := range targets {
		for _, l := range all {
			if l.Name != t.Link || seen[l.Name] {
				continue
			}
			seen[l.Name] = true
			if a := ownAddress(l, t.Addr, have); a.IsValid() {
				links, own = append(links, l), append(own, a)
			}
		}
	}
	if len(links) == 0 {
		return nil, nil, errors.New("this machine has no address of its own beside the virtual ones")
	}
	return links, own, nil
}

// ownAddress returns a non-virtual address of the interface in the same family as like.
func ownAddress(on link, like netip.Addr, have []kernelAddr) netip.Addr {
	for _, k := range have {
		a := k.Prefix.Addr()
		if k.Link == on.Index && !k.isOurs() && !k.Prefix.IsSingleIP() && a.Is4() == like.Is4() && !a.IsLinkLocalUnicast() {
			return a
		}
	}
	return netip.Addr{}
}
