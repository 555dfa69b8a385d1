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
	switch role {
	case serverRole:
		return j.serve()
	case neighbourRole:
		return j.runNeighbour(os.Args[1])
	case awakeRole:
		stayAwake()
	}
	if err := prepareNamespaces(); err != nil {
		return err
	}
	if err := writeCertificate("site.pem", j.Case.RSA); err != nil {
		return err
	}
	rounds, err := j.measure()
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(rounds)
}

func (j job) measure() ([]report.Round, error) {
	switch b := j.Case; {
	case b.Share > 0:
		return j.measureCapacity()
	case b.Turn > 0:
		return j.measureLatency()
	case b.Survive:
		return j.measureSurvive()
	case b.Memory:
		return j.eachRound(j.measureMemory)
	case b.Cluster:
		return j.eachRound(j.measureClusters)
	default:
		return j.eachRound(j.measureProxies)
	}
}

func (j job) eachRound(measure func() (report.Round, error)) (rounds []report.Round, err error) {
	rounds = make([]report.Round, j.Case.roundsPerStart())
	for i := range rounds {
		if rounds[i], err = measure(); err != nil {
			return nil, err
		}
	}
	return rounds, nil
}

func (j job) servers() []netip.AddrPort {
	addr := localhost
	switch {
	case j.Case.Cluster:
		addr = bridgeAddr
	case j.Case.Survive:
		addr = bridgeAddr.Next()
	}
	var servers []netip.AddrPort
	for i := range uint16(j.Case.ServerCount) {
		servers = append(servers, netip.AddrPortFrom(addr, 9000+i))
	}
	return servers
}

func (j job) serve() error {
	failed := make(chan error)
	for _, at := range j.servers() {
		if j.Case.Compresses() {
			go func() { failed <- load.ServeText(j.Case.Shape, at) }()
		} else {
			go func() { failed <- load.Serve(j.Case.Protocol, at) }()
		}
	}
	return <-failed
}

func (j job) startServers() error {
	if _, err := start("servers", j.LoadCPU, "env", roleEnv+"="+serverRole, j.Self); err != nil {
		return err
	}
	return awaitListeners(j.servers())
}

func awaitListeners(addrs []netip.AddrPort, ssOptions ...string) error {
	return retry(func() error {
		sockets, err := output(append([]string{"ss", "-Hlntu"}, ssOptions...)...)
		for _, at := range addrs {
			if !strings.Contains(sockets, at.String()+" ") {
				err = errors.Join(err, fmt.Errorf("nothing listens at %s", at))
			}
		}
		return err
	})
}

// startProxies starts the servers, and one process of each contender. Their ports and the order in
// which they start are random, so that neither favours a contender.
func (j job) startProxies() ([]*instance, error) {
	if err := j.startServers(); err != nil {
		return nil, err
	}
	proxies, ports := make([]*instance, len(j.Contenders)), rand.Perm(900)
	for _, i := range rand.Perm(len(proxies)) {
		c, port := j.Contenders[i], uint16(8000+ports[i])
		proxies[i] = j.newInstance(c, fmt.Sprint(c.Kind, "-", c.Version, "-", port), netip.AddrPortFrom(localhost, port))
		if err := proxies[i].startProxy(j.ProxyCPU); err != nil {
			return nil, err
		}
	}
	return proxies, awaitListeners(listenAddrs(proxies))
}

func (in *instance) startProxy(cpu int) error {
	if in.Remembered > 0 {
		if err := runAll("install -d -o nobody " + in.File("d")); err != nil {
			return err
		}
	}
	config, err := in.configure(in.Kind)
	if err != nil {
		return err
	}
	return in.start(cpu, in.command(config)...)
}

func listenAddrs(instances []*instance) (addrs []netip.AddrPort) {
	for _, in := range instances {
		addrs = append(addrs, in.Listen)
	}
	return addrs
}

// measureProxies is a round that compares the CPU time of single proxies.
func (j job) measureProxies() (r report.Round, err error) {
	proxies, err := j.startProxies()
	if err != nil {
		return r, err
	}
	clients, err := load.Connect(j.Case.Shape, localClients, listenAddrs(proxies))
	if err != nil {
		return r, err
	}
	if r, err = j.observe(proxies, clients.Run); err != nil {
		return r, err
	}
	for i, size := range clients.Packed() {
		r.Used[i].Packed = float64(size)
	}
	return r, nil
}

// observe returns what each instance uses during the work, after a warm-up. All of its CPU time
// counts, also between its slices.
func (j job) observe(instances []*instance, work func(time.Duration) (operations int, err error)) (r report.Round, err error) {
	if _, err := work(j.Case.WarmUp); err != nil {
		return r, err
	}
	return usageDuring(instances, work, j.Case.Time)
}

// usageDuring returns what each instance uses while the work runs for d.
func usageDuring(instances []*instance, work func(time.Duration) (operations int, err error), d time.Duration) (r report.Round, err error) {
	before, err := readUsage(instances)
	if err != nil {
		return r, err
	}
	began := time.Now()
	if r.Operations, err = work(d); err != nil {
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
