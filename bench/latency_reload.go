//go:build linux

package main

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

// reload changes a response header, in the way by which each program refuses no client.
func (in *instance) reload(cpu int) error {
	in.Reloads++
	config, err := in.configure(in.Kind)
	if err != nil {
		return err
	}
	pid := in.pids[len(in.pids)-1]
	if in.Kind != haproxy {
		return unix.Kill(pid, unix.SIGHUP)
	}
	// haproxy's master would do the same, but an unpacked one cannot execute itself again.
	takeOver := []string{"-x", in.File("control"), "-sf", strconv.Itoa(pid)}
	return in.start(cpu, slices.Concat([]string{"chrt", "--other", "0"}, in.command(config), takeOver)...)
}

func (in *instance) checkReloaded() error {
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	resp, err := client.Get(fmt.Sprintf("https://%s/0", in.Listen))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if got := resp.Header.Get("X-Reloads"); got != strconv.Itoa(in.Reloads) {
		return fmt.Errorf("%s has applied %q of %d reloads", in.ID, got, in.Reloads)
	}
	return nil
}
