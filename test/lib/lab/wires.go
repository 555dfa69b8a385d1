//go:build linux

package lab

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Lose makes the switch drop frames at random, so many in a thousand, on the links of the clients
// and of the servers and in both directions. Traffic between nodes is not affected.
func (l *Lab) Lose(perMille int) error {
	// The kernel would otherwise pass a burst of segments as one frame, and lose all or none.
	const single = "link set eth0 gso_max_segs 1"
	err := errors.Join(ip(l.clients.name, single), ip(l.web.name, single))
	for _, n := range l.Nodes {
		err = errors.Join(err, ip(n.Namespace, single+"\nlink set eth1 gso_max_segs 1"))
	}
	if err != nil {
		return err
	}
	return l.nft(fmt.Sprintf(`table bridge loss {
	chain forward {
		type filter hook forward priority 1
		iifname { "client", "web" } numgen random mod 1000 < %[1]d drop
		oifname { "client", "web" } numgen random mod 1000 < %[1]d drop
	}
}`, perMille))
}

// Delay holds every frame to and from the clients for d. It relays them through this process, since
// not every kernel has netem. Faults that name the clients' port do not work with it. The caller
// calls end before it closes the lab, which cuts the clients off.
func (l *Lab) Delay(d time.Duration) (end func(), err error) {
	var near, far *os.File
	var relays sync.WaitGroup
	end = func() {
		near.Close()
		far.Close()
		relays.Wait()
	}
	err = l.sw.do(func() (err error) {
		if near, err = openTap("near"); err == nil {
			far, err = openTap("far")
		}
		return err
	})
	if err == nil {
		err = ip(l.sw.name, "link add remote type bridge mcast_snooping 0\nlink set remote up\nlink set client master remote\n"+
			"link set far master remote up\nlink set near master front up")
	}
	if err != nil {
		end()
		return nil, fmt.Errorf("delay the clients: %w", err)
	}
	relays.Go(func() { relayLate(near, far, d) })
	relays.Go(func() { relayLate(far, near, d) })
	return end, nil
}

// openTap makes a tap interface that passes frames with their offloads, as a veth does.
func openTap(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	err = errors.Join(unix.IoctlIfreq(fd, unix.TUNSETIFF, request),
		unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4|unix.TUN_F_TSO6))
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("make tap %s: %w", name, err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

// relayLate copies frames, each d after it came, until from is closed.
func relayLate(to, from *os.File, d time.Duration) {
	type frame struct {
		due  time.Time
		data []byte
	}
	line := make(chan frame, 1<<14) // when it is full, the tap drops frames as a router would
	var writing sync.WaitGroup
	defer writing.Wait()
	defer close(line)
	writing.Go(func() {
		for f := range line {
			time.Sleep(time.Until(f.due))
			to.Write(f.data)
		}
	})
	for b := make([]byte, 1<<17); ; {
		n, err := from.Read(b)
		if err != nil {
			return
		}
		line <- frame{time.Now().Add(d), bytes.Clone(b[:n])}
	}
}
