package load

import (
	"fmt"
	"net/netip"

	"golang.org/x/sync/errgroup"
)

// activeAtOnce is how many members of a crowd work at a time.
const activeAtOnce = 8

// A Crowd is many clients of one proxy, each with a connection that is idle between the calls.
type Crowd struct {
	*target
	members []member
}

type member interface {
	operate() error
	close()
}

// NewCrowd returns as many clients as the shape has workers. They connect at their first operation.
func NewCrowd(s Shape, network netip.Addr, proxy netip.AddrPort) *Crowd {
	c := &Crowd{target: &target{Shape: s, addr: proxy, network: network}}
	for range s.Workers {
		if s.Protocol == HTTP2 {
			c.members = append(c.members, newHTTP2Client(c.target))
		} else {
			c.members = append(c.members, newClient(c.target))
		}
	}
	return c
}

// Operate has each client make one operation that uploads so many bytes, or a small one for 0. It
// fails if a client has lost its connection since the last.
func (c *Crowd) Operate(upload int) error {
	c.Up = upload
	var all errgroup.Group
	all.SetLimit(activeAtOnce)
	for _, m := range c.members {
		all.Go(func() error { return c.repeat(m.operate, 1) })
	}
	if err := all.Wait(); err != nil {
		return err
	}
	if again := int(c.dialed.Load()) - len(c.members); again > 0 {
		return fmt.Errorf("%s has closed %d idle connections", c.addr, again)
	}
	return nil
}

// Close closes all connections.
func (c *Crowd) Close() {
	for _, m := range c.members {
		m.close()
	}
}
