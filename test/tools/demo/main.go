//go:build linux

// Demo shows a cluster at work on one machine, in network namespaces. Three nodes start, one apply
// configures them all, and the holder is killed while clients come. Then the demo removes everything;
// with KEEP=1, the cluster and its status page stay until Ctrl-C. An ordinary user gets a user
// namespace for that. Where the network cannot be built, a single node is shown instead.
//
//	make demo
//	make demo KEEP=1
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"pen/test/lib/lab"
	"pen/test/lib/streams"
	"pen/test/tools/demo/single"
)

func main() {
	bin := flag.String("bin", "bin", "the directory with pen and penctl")
	keep := flag.Bool("keep", false, "leave the cluster running until Ctrl-C")
	flag.Parse()
	// SIGHUP: the terminal is closed.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, *bin, *keep)
	stop()
	if errors.Is(err, errNoNetwork) {
		os.Exit(statusNoNetwork)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

// run shows as much as this user can see on this machine.
func run(ctx context.Context, bin string, keep bool) (err error) {
	os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin") // for ip and nft
	var page *net.TCPListener
	if keep {
		page, err = listenForPage()
		if err != nil {
			return fmt.Errorf("listen for the status page: %w", err)
		}
		defer page.Close()
	}
	if os.Geteuid() == 0 {
		err = show(ctx, os.Stdout, bin, page)
	} else {
		err = rerunInUserNamespace(ctx, page)
	}
	if !errors.Is(err, errNoNetwork) || inUserNamespace() {
		return err
	}
	if ctx.Err() != nil {
		return nil
	}
	fmt.Print("Three nodes need the programs ip and nft, and either root or user namespaces.\nHere is a single node instead.\n\n")
	return single.Show(ctx, bin)
}

// show is the whole demonstration. With a listener for the status page, it then keeps the cluster
// running. The end of ctx is no error.
func show(ctx context.Context, out io.Writer, bin string, page *net.TCPListener) (err error) {
	if inUserNamespace() {
		// The names of network namespaces are files in /run.
		if err := syscall.Mount("tmpfs", "/run", "tmpfs", 0, "mode=755"); err != nil {
			return noNetwork(fmt.Errorf("user namespaces are restricted: mount /run: %w", err))
		}
	}
	bin, err = filepath.Abs(bin)
	if err != nil {
		return err
	}
	l, err := lab.New(lab.Config{})
	if err != nil {
		return noNetwork(err)
	}
	defer func() {
		closing := l.Close()
		if closing == nil {
			fmt.Fprintln(out, "\nEverything is removed.")
		}
		err = errors.Join(err, closing)
	}()
	server, err := streams.InLab(l)
	if err != nil {
		return err
	}
	defer server.Close()
	d := demo{
		Lab: l, bin: bin, pens: map[*lab.Node]*lab.Process{},
		out:     out,
		survive: !inUserNamespace(),
	}
	if page != nil {
		d.token = rand.Text()
	}
	if inUserNamespace() {
		d.say(userNamespaceLimits)
	}
	err = d.play(ctx)
	if err == nil {
		err = d.finish(ctx, page)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func (d demo) finish(ctx context.Context, page *net.TCPListener) error {
	if page != nil {
		return d.keep(ctx, page)
	}
	d.say("\nTo try the cluster and its status page yourself: make demo KEEP=1")
	return nil
}
