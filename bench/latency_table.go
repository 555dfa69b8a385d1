//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"pen/state"
	"pen/state/standalone"
)

// fillTable makes the proxy remember the case's clients. Real visits would take minutes.
func (in *instance) fillTable(cpu int) error {
	clients := make([]netip.Addr, in.Remembered)
	for i := range clients {
		clients[i] = netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
	}
	switch in.Kind {
	case pen:
		return in.restartWith(clients, cpu)
	case haproxy:
		return in.fillStickTable(clients)
	default:
		return nil // nginx has no such table
	}
}

// restartWith adds clients to pen's data directory.
func (in *instance) restartWith(clients []netip.Addr, cpu int) error {
	if err := in.awaitCounter("clients", 0); err != nil { // the settings are stored by then
		return err
	}
	if err := in.stop(); err != nil {
		return err
	}
	if err := storeVisits(in.File("d/data"), clients); err != nil {
		return err
	}
	if err := in.startProxy(cpu); err != nil {
		return err
	}
	return in.awaitCounter("clients", len(clients))
}

func (in *instance) stop() error {
	pid := in.pids[0]
	in.pids = nil
	if err := unix.Kill(pid, unix.SIGTERM); err != nil {
		return err
	}
	return retry(func() error {
		if unix.Kill(pid, 0) == nil {
			return fmt.Errorf("%s does not stop", in.ID)
		}
		return nil
	})
}

func storeVisits(dir string, clients []netip.Addr) (err error) {
	store, err := standalone.Open(dir, slog.Default())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	for batch := range slices.Chunk(clients, 4096) {
		visits := state.Visits{Service: store.View().Services[0].ID}
		for i, client := range batch {
			visits.Clients = append(visits.Clients, state.Visit{Client: client, Server: i % 2})
		}
		result, err := store.Propose(context.Background(), state.Command{Time: state.At(time.Now()), Ops: []state.Op{visits}})
		if err := errors.Join(err, result.Err); err != nil {
			return err
		}
	}
	return nil
}

func (in *instance) fillStickTable(clients []netip.Addr) error {
	for batch := range slices.Chunk(clients, 250) { // a line must fit into haproxy's buffer
		var commands []string
		for i, client := range batch {
			commands = append(commands, fmt.Sprintf("set table front key %s data.server_id %d", client, 1+i%2))
		}
		if _, err := in.askHaproxy(strings.Join(commands, ";")); err != nil {
			return err
		}
	}
	text, err := in.askHaproxy("show table")
	if err == nil && !strings.Contains(text, fmt.Sprintf("used:%d\n", len(clients))) {
		return fmt.Errorf("%s does not remember %d clients: %s", in.ID, len(clients), text)
	}
	return err
}

func (in *instance) askHaproxy(line string) (string, error) {
	c, err := net.Dial("unix", in.File("control"))
	if err != nil {
		return "", err
	}
	defer c.Close()
	if _, err := fmt.Fprintln(c, line); err != nil {
		return "", err
	}
	text, err := io.ReadAll(c)
	return string(text), err
}
