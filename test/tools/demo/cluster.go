//go:build linux

package main

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"pen/test/lib/lab"
)

// The README's two files, with a status page and with plain HTTP.
const (
	penConf = `cluster pen
cluster_key cluster.key
peers 10.0.0.11 10.0.0.12 10.0.0.13
vip 10.0.0.10/24
stored_config
web 8080
`
	siteConf = `service site
listen 80
http
compress
response_timeout 60
health http /health 200
server web1 10.0.1.1:80
server web2 10.0.1.2:80
`
)

// pageAddr is where each node serves the status page, in its own namespace.
var pageAddr = netip.MustParseAddrPort("127.0.0.1:8080")

// cluster is pen on the nodes of a lab.
type cluster struct {
	*lab.Lab
	bin  string
	pens map[*lab.Node]*lab.Process

	token string // for the status page; may be empty
}

func (c cluster) tokenFile() string { return filepath.Join(c.Dir, "tokens") }

// install gives every node the same pen.conf, a new key and the token.
func (c cluster) install(ctx context.Context, conf string) error {
	key, err := c.Nodes[0].Run(ctx, filepath.Join(c.bin, "pen"), "--genkey")
	if err != nil {
		return err
	}
	for _, n := range c.Nodes {
		if err := os.WriteFile(filepath.Join(n.Dir, "cluster.key"), []byte(key), 0o600); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(n.Dir, "pen.conf"), []byte(conf), 0o644); err != nil {
			return err
		}
	}
	if c.token == "" {
		return nil
	}
	return os.WriteFile(c.tokenFile(), []byte("demo operate "+c.token+"\n"), 0o600)
}

// start runs pen on a node. Without -u, root's pen would not open the control socket.
func (c cluster) start(n *lab.Node) error {
	pen := filepath.Join(c.bin, "pen")
	p, err := n.Start(pen, "-f", "-u", "root", "-F", "pen.conf", "-C", control(n), "--data-dir", n.DataDir())
	if err != nil {
		return err
	}
	c.pens[n] = p
	return nil
}

// control returns the node's control socket, which can be reached from any namespace.
func control(n *lab.Node) string { return filepath.Join(n.Dir, "control") }

// penctl gives a command to a node, and returns all that it prints.
func (c cluster) penctl(ctx context.Context, n *lab.Node, words ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return n.Run(ctx, slices.Concat([]string{filepath.Join(c.bin, "penctl"), control(n)}, words)...)
}

// dialPage connects to a node's status page.
func dialPage(ctx context.Context, n *lab.Node) (net.Conn, error) {
	return n.Host().Dial(ctx, "tcp", pageAddr)
}

// patience bounds each wait for the cluster. It is reached only on an overloaded machine.
const patience = 30 * time.Second

// await repeats try until it succeeds. If it never does, the error quotes the nodes' logs.
func (c cluster) await(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		if sleep(ctx, 50*time.Millisecond) != nil {
			return c.withLogs(err)
		}
	}
}

func (c cluster) withLogs(err error) error {
	for _, n := range c.Nodes {
		err = fmt.Errorf("%w\n%s said:\n%s", err, n.Name, c.pens[n].Log())
	}
	return err
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
