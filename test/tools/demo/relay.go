//go:build linux

package main

import (
	"context"
	"io"
	"net"
	"os"
	"sync"

	"pen/test/lib/lab"
)

// listenForPage returns the listener for the user's browser. It belongs to the machine's own
// network, so the process in the user namespace inherits it from its parent.
func listenForPage() (*net.TCPListener, error) {
	if !inUserNamespace() {
		return net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	}
	inherited := os.NewFile(pageDescriptor, "listener of the status page")
	defer inherited.Close()
	ln, err := net.FileListener(inherited)
	if err != nil {
		return nil, err
	}
	return ln.(*net.TCPListener), nil
}

// relay joins each connection of ln to the status page of the first node that accepts it. When ctx
// ends, it closes ln and all connections, and returns.
func relay(ctx context.Context, ln net.Listener, nodes []*lab.Node) {
	var wg sync.WaitGroup
	defer wg.Wait()
	defer context.AfterFunc(ctx, func() { ln.Close() })()
	for {
		browser, err := ln.Accept()
		if err != nil {
			return
		}
		wg.Go(func() { relayOne(ctx, browser, nodes) })
	}
}

func relayOne(ctx context.Context, browser net.Conn, nodes []*lab.Node) {
	defer browser.Close()
	for _, n := range nodes {
		page, err := dialPage(ctx, n)
		if err == nil {
			join(ctx, browser, page)
			return
		}
	}
}

// join copies in both directions until the page's side or ctx ends, and closes both connections.
func join(ctx context.Context, browser, page net.Conn) {
	closeBoth := func() {
		browser.Close()
		page.Close()
	}
	defer context.AfterFunc(ctx, closeBoth)()
	var wg sync.WaitGroup
	wg.Go(func() {
		_, _ = io.Copy(page, browser) // an error ends the request like an EOF
		_ = page.(*net.TCPConn).CloseWrite()
	})
	_, _ = io.Copy(browser, page) // the browser notices a broken response itself
	closeBoth()
	wg.Wait()
}
