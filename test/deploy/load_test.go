//go:build linux

package deploy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/test/lib/poll"
)

const loadClients = 6

// load is HTTPS clients of three kinds: with a connection for each request, with HTTP/1.1
// keep-alive, and with HTTP/2. They send POST, which neither they nor pen repeat after a failure.
type load struct {
	mu       sync.Mutex // guards the rest
	servers  []string   // who answered each request; empty if it failed
	fresh    []string   // the same, of the clients with a connection for each request
	failures []error
}

// startLoad sends requests to the virtual address until the test ends.
func (s *site) startLoad() *load {
	s.t.Helper()
	pem, err := os.ReadFile(s.Dir + "/www.crt")
	must(s.t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	l, ctx := &load{}, s.t.Context()
	var clients sync.WaitGroup
	s.t.Cleanup(clients.Wait)
	for i := range loadClients {
		isFresh := i%3 == 0
		client := &http.Client{Timeout: patience, Transport: &http.Transport{
			DialContext: s.Dial, TLSClientConfig: &tls.Config{RootCAs: roots},
			DisableKeepAlives: isFresh, ForceAttemptHTTP2: i%3 == 2,
		}}
		clients.Go(func() { l.run(ctx, client, isFresh) })
	}
	return l
}

func (l *load) run(ctx context.Context, client *http.Client, isFresh bool) {
	defer client.CloseIdleConnections()
	for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
		server, err := post(client)
		l.mu.Lock()
		l.servers = append(l.servers, server)
		if isFresh {
			l.fresh = append(l.fresh, server)
		}
		if err != nil {
			l.failures = append(l.failures, fmt.Errorf("%s: %w", time.Now().Format(time.StampMilli), err))
		}
		l.mu.Unlock()
	}
}

func post(client *http.Client) (server string, err error) {
	response, err := client.Post("https://10.0.0.10/", "text/plain", strings.NewReader("order"))
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return "", err
	}
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s %s", response.Proto, response.Status)
	}
	server, _, _ = strings.Cut(string(body), " ")
	return server, nil
}

// sample waits for the next n requests, and counts them by server.
func (l *load) sample(t testing.TB, n int) map[string]int {
	t.Helper()
	return l.sampleOf(t, &l.servers, n)
}

// sampleOf is sample for the requests of l.servers or l.fresh.
func (l *load) sampleOf(t testing.TB, answers *[]string, n int) map[string]int {
	t.Helper()
	sofar := func() []string {
		l.mu.Lock()
		defer l.mu.Unlock()
		return *answers
	}
	from := len(sofar())
	poll.Until(t, 2*patience, func() bool { return len(sofar()) >= from+n }, func() string {
		return fmt.Sprintf("only %d of %d requests have ended", len(sofar())-from, n)
	})
	counts := map[string]int{}
	for _, server := range sofar()[from : from+n] {
		counts[server]++
	}
	return counts
}

// take returns the number of requests since the last call, and their failures.
func (l *load) take() (sent int, failures []error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	sent, failures = len(l.servers), l.failures
	l.servers, l.failures = nil, nil
	return sent, failures
}
