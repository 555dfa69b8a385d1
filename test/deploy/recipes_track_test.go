//go:build linux

package deploy

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// patroniFile is that of one node. The long times are for a busy machine; a dead PostgreSQL is
// replaced at once all the same.
const patroniFile = `scope: db
name: %[1]s
restapi: {listen: "0.0.0.0:8008", connect_address: "%[2]s:8008"}
etcd3: {host: "10.0.1.1:2379"}
watchdog: {mode: "off"}
bootstrap:
  dcs: {ttl: 120, loop_wait: 1, retry_timeout: 30, master_start_timeout: 0, synchronous_mode: true}
  initdb: [no-sync]
  pg_hba: ["host all,replication all 0.0.0.0/0 trust"]
postgresql:
  listen: "0.0.0.0:5432"
  connect_address: "%[2]s:5432"
  data_dir: %[3]s/data
  pgpass: %[3]s/pgpass
  bin_dir: %[4]s
  basebackup: [no-sync, {checkpoint: fast}]
  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
  parameters: {unix_socket_directories: "", shared_buffers: 1MB, fsync: "off", dynamic_shared_memory_type: mmap}
`

// patroniTime is how long Patroni may take for anything on a busy machine.
const patroniTime = 3 * time.Minute

// A client writes through the address during two switchovers and the death of the primary. No write
// that was confirmed is lost, and each new primary gets the next ones.
func TestRecipeForThePatroniPrimary(t *testing.T) {
	rig.Slow(t)
	bin := postgresBin(t)
	s := newRecipeSite(t, "An address for the Patroni primary", "setpriv", "patroni", "etcd", "curl", bin+"/postgres", bin+"/psql")
	s.startServer("etcd", "--data-dir", s.workDir("etcd"), "--listen-client-urls", "http://10.0.1.1:2379", "--advertise-client-urls", "http://10.0.1.1:2379")
	for _, m := range s.nodes { // none passes yet
		if out := s.checked(m); out != "" {
			t.Errorf("--check says %s", out)
		}
		m.start()
	}
	s.applyWithoutWarnings()
	await := func(what string, done func() bool) {
		t.Helper()
		poll.Until(t, patroniTime, done, what, poll.Every(200*time.Millisecond))
	}
	is := func(m *machine, role string) {
		t.Helper()
		await(m.Name+" to be "+role, func() bool {
			_, err := s.RunClient(t.Context(), "curl", "-sfm5", "http://"+m.Addr.String()+":8008/"+role)
			return err == nil
		})
	}
	a, b := s.nodes[0], s.nodes[1] // the third has no database, and only answers like a replica
	_, err := s.nodes[2].Start(self(t), "status", ":8008", s.workDir("third"))
	must(t, err)
	for _, m := range []*machine{a, b} {
		dir := s.workDir(m.Name + "-db")
		file := rig.WriteFile(t, dir, "patroni.yml", fmt.Sprintf(patroniFile, m.Name, m.Addr, dir, bin))
		s.shell("chmod a+r " + file)
		// Python needs a /dev/shm that its user can write to.
		patroni, err := m.Start("unshare", "--mount", "sh", "-ec", `mount -t tmpfs shm /dev/shm; exec "$@"`, "sh",
			"setpriv", "--reuid", fmt.Sprint(nobody), "--regid", fmt.Sprint(nobody), "--clear-groups", "env", "-C", dir, "HOME="+dir, "patroni", file)
		must(t, err)
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("Patroni on %s:\n%s", m.Name, patroni.Log())
			}
		})
		is(a, "primary")
	}
	is(b, "sync")

	psql := func(ctx context.Context, query string) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		out, err := s.RunClient(ctx, bin+"/psql", "-XAtq", "host=10.0.0.10 user=postgres connect_timeout=2 tcp_user_timeout=2000 keepalives_idle=1", "-c", query)
		return strings.TrimSpace(out), err
	}
	await("a table", func() bool {
		_, err := psql(t.Context(), "CREATE TABLE IF NOT EXISTS w (n int)")
		return err == nil
	})
	var mu sync.Mutex
	var confirmed []string
	var last time.Time
	var writer sync.WaitGroup
	writing, stop := context.WithCancel(t.Context())
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for n := 0; writing.Err() == nil; n++ {
			began := time.Now()
			if out, err := psql(writing, fmt.Sprintf("INSERT INTO w VALUES (%d) RETURNING n", n)); err == nil && out == fmt.Sprint(n) { // without a warning
				mu.Lock()
				confirmed, last = append(confirmed, out), began
				mu.Unlock()
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
	writesAt := func(m *machine) {
		t.Helper()
		is(m, "primary")
		since := time.Now()
		await("a write on "+m.Name, func() bool { mu.Lock(); defer mu.Unlock(); return last.After(since) })
		t.Logf("%s is the primary, and has confirmed a write %v later", m.Name, time.Since(since).Round(time.Millisecond))
		for _, other := range s.others(m) {
			await(other.Name+" to be without the address", func() bool { return !other.left(lab.VIP.String()) })
		}
	}
	writesAt(a)
	s.isHealthy()
	began := time.Now()
	for _, move := range [][2]*machine{{a, b}, {b, a}} {
		from, to := move[0], move[1]
		await("a switchover to "+to.Name, func() bool { // refused until the leader knows its synchronous standby
			out, _ := s.RunClient(t.Context(), "curl", "-s", "http://"+from.Addr.String()+":8008/switchover", "-d", fmt.Sprintf(`{"leader":%q,"candidate":%q}`, from.Name, to.Name))
			return strings.Contains(out, "Successfully") || strings.Contains(out, "status unknown")
		})
		writesAt(to)
		t.Logf("%v since the first switchover began", time.Since(began).Round(time.Millisecond))
		is(from, "sync")
	}
	a.says("track 8008 http /primary: ", "cluster")
	_, err = a.Run(t.Context(), "sh", "-c", "kill -KILL $(head -n 1 "+filepath.Join(s.Dir, a.Name+"-db/data/postmaster.pid")+")")
	must(t, err)
	writesAt(b)

	stop()
	writer.Wait()
	got, err := psql(t.Context(), "SELECT count(*) FROM w WHERE n IN ("+strings.Join(confirmed, ",")+")")
	if want := fmt.Sprint(len(confirmed)); err != nil || got != want {
		t.Errorf("the new primary has %s of %s confirmed writes (%v)", got, want, err)
	}
}

func TestRecipeForDnsmasqOnTheNodes(t *testing.T) {
	s := newRecipeSite(t, "An address for dnsmasq or Pi-hole", "dnsmasq", "dig")
	servers := map[*machine]*lab.Process{}
	for _, m := range s.nodes {
		var err error
		servers[m], err = m.Start("dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file=", "--log-facility=-", "--no-resolv", "--no-hosts",
			"--host-record=localhost,127.0.0.1", "--host-record=www.example.com,"+m.Addr.String())
		must(t, err)
	}
	s.startWithoutWarnings()
	left := s.nodes
	for _, end := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP, syscall.SIGKILL} {
		var holder *machine
		poll.Until(t, patience, func() bool {
			holder = s.holder(left...)
			out, _ := s.RunClient(t.Context(), "dig", "+short", "+tries=1", "+time=1", "@10.0.0.10", "www.example.com")
			return out == holder.Addr.String()+"\n"
		}, func() string { return fmt.Sprintf("dnsmasq on %s does not answer at the address", holder.Name) })
		servers[holder].Signal(end)
		holder.says("no: track 53 dns: ", "cluster")
		left = slices.DeleteFunc(slices.Clone(left), func(m *machine) bool { return m == holder })
	}
	poll.Expect(t, patience, func() bool {
		return !slices.ContainsFunc(s.nodes, func(m *machine) bool { return m.left(lab.VIP.String()) })
	}, "a node without dnsmasq keeps the address")
}
