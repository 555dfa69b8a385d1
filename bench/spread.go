//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// spreading opens connections one by one to a proxy with two cores, and looks at how its two loops
// have shared them.
func (s *setup) spreading(ctx context.Context, conns int, p *contestant) (sample, error) {
	st, err := s.set(ctx, request{proxy: p, mode: echo, twoCores: true, conns: defaultConns})
	if err != nil {
		return nil, err
	}
	defer st.strike()
	time.Sleep(restTime) // for the probe to close
	pid := st.proxy.cmd.Process.Pid
	before := watched(pid)
	var most, all int
	err = st.cell.do(func() error {
		message := make([]byte, messageSize)
		for range conns {
			c, err := net.DialTimeout("tcp", st.target.String(), 5*time.Second)
			if err != nil {
				return err
			}
			defer c.Close()
			c.SetDeadline(time.Now().Add(5 * time.Second))
			c.Write(message)
			if _, err := io.ReadFull(c, message); err != nil {
				return err
			}
			time.Sleep(10 * time.Millisecond)
		}
		for set, n := range watched(pid) {
			most, all = max(most, n-before[set]), all+n-before[set]
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if all < conns {
		return nil, fmt.Errorf("the proxy watches %d sockets for %d connections", all, conns)
	}
	return sample{share: 100 * float64(most) / float64(all)}, nil
}

// watched counts the descriptors in each epoll set of a process.
func watched(pid int) map[string]int {
	sets := map[string]int{}
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fdinfo/*", pid))
	for _, file := range files {
		text, _ := os.ReadFile(file)
		if n := strings.Count(string(text), "\ntfd:"); n > 0 {
			sets[file] = n
		}
	}
	return sets
}
