//go:build linux

// Picture takes the README's picture of the status page. It runs three nodes in network namespaces
// with clients, stops a server, kills the holder, and opens the new holder's page in Chromium. It
// needs root.
//
//	make picture
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"pen/internal/base/wait"
	"pen/test/lib/lab"
)

const (
	pageURL = "http://127.0.0.1:8080/"

	penConf = `cluster shop
cluster_key cluster.key
peers 10.0.0.11 10.0.0.12 10.0.0.13
vip 10.0.0.10/24
stored_config
web 8080
timing vm # a busy machine must not add moves of its own
`
	siteConf = `service site
listen 80
http
health http /health 200
server web1 10.0.1.1:80
server web2 10.0.1.2:80
server web3 10.0.1.3:80
`
)

func main() {
	bin := flag.String("bin", "bin", "the directory with pen and penctl")
	file := flag.String("o", "web.png", "the file to write")
	length := flag.Duration("for", 10*time.Minute, "how long clients come; the charts show ten minutes")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, *bin, *file, *length)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "picture:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, bin, file string, length time.Duration) (err error) {
	chromium, err := findChromium()
	if err != nil {
		return err
	}
	l, err := lab.New(lab.Config{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	c, err := startCluster(ctx, l, bin)
	if err != nil {
		return err
	}

	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	clients.Go(func() { sendRequests(ctx, l) })

	fmt.Printf("Clients come for %v, while a server and then the holder fail.\n", length)
	if err := injectFaults(ctx, l, c, length); err != nil {
		return err
	}
	holder, err := findHolder(ctx, l)
	if err != nil {
		return err
	}
	png, err := screenshot(ctx, chromium, holder)
	if err != nil {
		return err
	}
	return os.WriteFile(file, png, 0o644)
}

// startCluster starts all nodes, and applies siteConf as soon as they accept it.
func startCluster(ctx context.Context, l *lab.Lab, bin string) (*lab.Cluster, error) {
	c, err := l.NewCluster(bin)
	if err != nil {
		return nil, err
	}
	for _, n := range l.Nodes {
		if err := os.WriteFile(filepath.Join(n.Dir, "pen.cfg"), []byte(penConf), 0o644); err != nil {
			return nil, err
		}
	}
	site := filepath.Join(l.Nodes[0].Dir, "site.conf")
	if err := os.WriteFile(site, []byte(siteConf), 0o644); err != nil {
		return nil, err
	}
	if err := c.Start(l.Nodes...); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		_, err := c.Ask(ctx, l.Nodes[0], "apply", site)
		if err == nil {
			return c, nil
		}
		if !wait.Sleep(ctx, time.Second) {
			return nil, fmt.Errorf("apply site.conf: %w\n%s", err, c.Pen(l.Nodes[0]).Log())
		}
	}
}

// sendRequests lets the clients take turns until ctx ends. Some requests fail with the faults.
func sendRequests(ctx context.Context, l *lab.Lab) {
	turns := time.Tick(25 * time.Millisecond)
	for i := 0; ctx.Err() == nil; i++ {
		<-turns
		l.Fetch(i % lab.MaxClients)
	}
}

// injectFaults stops a server after a third of the time, and kills the holder after two thirds.
func injectFaults(ctx context.Context, l *lab.Lab, c *lab.Cluster, length time.Duration) error {
	if !wait.Sleep(ctx, length/3) {
		return ctx.Err()
	}
	l.Servers[1].Stop()
	if !wait.Sleep(ctx, length/3) {
		return ctx.Err()
	}
	holder, err := findHolder(ctx, l)
	if err != nil {
		return err
	}
	c.Pen(holder).Signal(syscall.SIGKILL)
	wait.Sleep(ctx, length/3)
	return ctx.Err()
}

func findHolder(ctx context.Context, l *lab.Lab) (*lab.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return l.Holder(ctx)
}
