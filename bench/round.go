//go:build linux

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"pen/bench/internal/load"
	"pen/bench/internal/report"
)

var (
	localhost    = netip.MustParseAddr("127.0.0.1")
	localClients = netip.MustParseAddr("127.64.0.0")
)

// runChild is the program in one of its roles.
func runChild(role string) error {
	var j job
	if err := json.Unmarshal([]byte(os.Getenv(jobEnv)), &j); err != nil {
		return fmt.Errorf("%s: %w", jobEnv, err)
	}
	debug.SetGCPercent(400) // leaves more of the round to the proxies
	if role == serverRole {
		return j.serve()
	}
	if err := prepareNamespaces(); err != nil {
		return err
	}
	if err := writeCertificate("site.pem", j.Case.RSA); err != nil {
		return err
	}
	measure := j.measureProxies
	if j.Case.Cluster {
		measure = j.measureClusters
	}
	r, err := measure()
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(r)
}

func (j job) servers() []netip.AddrPort {
	addr := localhost
	if j.Case.Cluster {
		addr = bridgeAddr
	}
	return []netip.AddrPort{netip.AddrPortFrom(addr, 9000), netip.AddrPortFrom(addr, 9001)}
}

func (j job) serve() error {
	failed := make(chan error)
	for _, at := range j.servers() {
		go func() { failed <- load.Serve(j.Case.Protocol, at) }()
	}
	return <-failed
}

func (j job) startServers() error {
	if _, err := start("servers", j.LoadCPU, "env", roleEnv+"="+serverRole, j.Self); err != nil {
		return err
	}
	return awaitListeners(j.servers())
}

func awaitListeners(addrs []netip.AddrPort) error {
	return retry(func() error {
		sockets, err := output("ss", "-Hlntu")
		for _, at := range addrs {
			if !strings.Contains(sockets, at.String()+" ") {
				err = errors.Join(err, fmt.Errorf("nothing listens at %s", at))
			}
		}
		return err
	})
}

// measureProxies is a round with one process of each contender. Their ports and the order in which
// they start are random, so that neither favours a contender.
func (j job) measureProxies() (r report.Round, err error) {
	if err := j.startServers(); err != nil {
		return r, err
	}
	n, ports := len(j.Contenders), rand.Perm(900)
	proxies, addrs := make([]*instance, n), make([]netip.AddrPort, n)
	for _, i := range rand.Perm(n) {
		c, port := j.Contenders[i], uint16(8000+ports[i])
		addrs[i] = netip.AddrPortFrom(localhost, port)
		in := j.newInstance(c, fmt.Sprint(c.Kind, "-", c.Version, "-", port), addrs[i])
		config, err := in.configure(c.Kind)
		if err != nil {
			return r, err
		}
		if err := in.start(j.ProxyCPU, c.command(config)...); err != nil {
			return r, err
		}
		proxies[i] = in
	}
	if err := awaitListeners(addrs); err != nil {
		return r, err
	}
	clients, err := load.Connect(j.Case.Shape, localClients, addrs)
	if err != nil {
		return r, err
	}
	return j.observe(proxies, clients.Run)
}

// observe returns what each instance uses during the work, after a warm-up. All of its CPU time
// counts, also between its slices.
func (j job) observe(instances []*instance, work func(time.Duration) (operations int, err error)) (r report.Round, err error) {
	if _, err := work(j.Case.WarmUp); err != nil {
		return r, err
	}
	before, err := readUsage(instances)
	if err != nil {
		return r, err
	}
	began := time.Now()
	if r.Operations, err = work(j.Case.Time); err != nil {
		return r, err
	}
	r.Seconds = time.Since(began).Seconds()
	if r.Used, err = readUsage(instances); err != nil {
		return r, err
	}
	for i, b := range before {
		r.Used[i].CPU -= b.CPU
		r.Used[i].WakeUps -= b.WakeUps
		r.Used[i].Written -= b.Written
	}
	return r, nil
}
