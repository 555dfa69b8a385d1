//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"time"

	"pen/test/lib/names"
)

// The last server is given by its name, which is lost while nodes start.

const serverName = "web.shop.test"

// name gives the last server a name instead of its address, and all nodes a name server
// that knows it.
func (p *play) name() error {
	last, by := p.Servers[len(p.Servers)-1], p.Servers[0].Addr
	p.Config = strings.Replace(p.Config, "address "+last.Addr.String()+" ", "address "+serverName+" ", 1)
	err := p.OnServers(func() error {
		conn, err := net.ListenPacket("udp4", net.JoinHostPort(by.String(), "53"))
		if err == nil {
			p.names = names.Serve(conn)
			p.names.Say(last.Addr.String())
		}
		return err
	})
	for _, n := range p.Nodes {
		err = errors.Join(err, n.Resolve(by))
	}
	return err
}

// nameFault is one of those by which a name is lost.
func nameFault(draw uint64) names.Fault { return names.Gone + names.Fault(draw%3) }

// startTime is how long a node may take to start: it asks for a name for some seconds.
const startTime = 10 * time.Second

// loseName lets the name be lost while a node starts again.
func (p *play) loseName(s strike, n int) (func() error, error) {
	p.names.Fail(nameFault(s.draw))
	again, err := p.end(n, func() { p.Nodes[n].Signal(syscall.SIGKILL) })
	return func() error {
		defer p.names.Fail(names.None)
		return errors.Join(again(), p.started(n))
	}, err
}

// loseNameOfAll is a power cut after which the name server does not work, or has
// forgotten a server that was retired.
func (p *play) loseNameOfAll(s strike, n int) (func() error, error) {
	p.names.Fail(nameFault(s.draw))
	again, err := p.killAll(s, n)
	return func() error {
		defer p.names.Fail(names.None)
		return errors.Join(again(), p.started(p.all()...), p.well())
	}, err
}

// missedTime is how long a server may have no address after its name is back: nodes look
// every ten seconds, a tenth more or less.
const missedTime = 15 * time.Second

// resolved waits until a cluster that has begun without the name has the server's address.
func (p *play) resolved() error {
	want := " addr " + p.Servers[len(p.Servers)-1].Addr.String() + " "
	text, began := "", time.Now()
	for time.Since(began) < missedTime {
		time.Sleep(50 * ms)
		if text, _ = p.ask(context.Background(), 0, "servers"); strings.Contains(text, want) {
			p.say("         its address is known %d ms after the name was back", time.Since(began).Milliseconds())
			return nil
		}
	}
	return fmt.Errorf("the name of a server is back, and after %v it has no address:\n%s", missedTime, text)
}

// started waits until nodes take commands.
func (p *play) started(nodes ...int) error {
	for _, n := range nodes {
		for end := time.Now().Add(startTime); ; time.Sleep(20 * ms) {
			if p.statuses()[n].err == nil {
				break
			}
			if status, ended := p.Pen(p.Nodes[n]).Wait(0); ended {
				return fmt.Errorf("pen on %s does not start without the name of a server: status %d: %s", p.Nodes[n].Name, status, p.Pen(p.Nodes[n]).Log())
			}
			if time.Now().After(end) {
				return fmt.Errorf("pen on %s does not answer %v after its start", p.Nodes[n].Name, startTime)
			}
		}
	}
	return nil
}
