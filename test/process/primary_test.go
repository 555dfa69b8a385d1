//go:build linux

package process

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/internal/admin/facts"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/servers"
	"pen/test/lib/tier"
)

// These tests run real databases at {a} and {b}, behind a file with a check for the primary and no
// other option for it.

const twoDatabases = "listen {listen}; sticky off; health_timeout 3; server a {a}; server b {b}; "

func awaitThat(t testing.TB, what string, holds func() bool) {
	t.Helper()
	poll.Until(t, 3*rig.Patience, holds, "waited in vain until "+what)
}

// A databaseKind says how to run and ask one kind of database. A server is 0 for {a}, and 1 for {b}.
type databaseKind interface {
	// start starts a server in the role that it has had at first: 0 as the primary, and 1 as its replica.
	start(server int) *rig.Process
	promote(server int)
	// client returns a program that reads statements from its input, and uses one connection for all.
	client(addr string) *exec.Cmd
	// whoAreYou is a statement that is answered with one line, which has the server's port.
	whoAreYou() string
}

type postgres struct {
	*servers.Home
	d *daemon
}

func newPostgres(d *daemon) postgres {
	p := postgres{servers.NewHome(d.t, "postgres"), d}
	p.Run("initdb", "--no-sync", "-U", "pen", "-A", "trust", "0")
	p.File("0/pg_hba.conf", "host all all all trust\nhost replication all all trust\n")
	p.Run("sh", "-ec", "cp -a 0 1; touch 1/standby.signal")
	return p
}

func (p postgres) start(server int) *rig.Process {
	at, first := p.d.backendAddr(server), p.d.backendAddr(0)
	process := p.Start("postgres", "-D", fmt.Sprint(server), "-h", host(at), "-p", port(at), "-k", "", "-F", "-c", "shared_buffers=1MB",
		"-c", fmt.Sprintf("primary_conninfo=host=%s port=%s user=pen", host(first), port(first)))
	p.Cleanup(func() { crash(process) })
	awaitThat(p, "PostgreSQL answers", func() bool { return askOnce(p, at, "SELECT 1") == "1" })
	return process
}

func (p postgres) promote(server int) { p.Run("pg_ctl", "promote", "-D", fmt.Sprint(server)) }

func (p postgres) client(addr string) *exec.Cmd {
	return p.Command("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-h", host(addr), "-p", port(addr), "-U", "pen", "postgres")
}

func (postgres) whoAreYou() string { return "SHOW port;" }

type redis struct {
	*servers.Home
	d *daemon
}

func (r redis) start(server int) *rig.Process {
	at, first := r.d.backendAddr(server), r.d.backendAddr(0)
	args := []string{"--bind", host(at), "--port", port(at), "--save", "", "--protected-mode", "no", "--repl-diskless-sync-delay", "0"}
	if server == 1 {
		args = append(args, "--replicaof", host(first), port(first))
	}
	process := r.Start("redis-server", args...)
	awaitThat(r, "Redis answers", func() bool { return askOnce(r, at, "PING") == "PONG" })
	return process
}

func (r redis) promote(server int) { askOnce(r, r.d.backendAddr(server), "REPLICAOF NO ONE") }

func (r redis) client(addr string) *exec.Cmd {
	return r.Command("redis-cli", "-h", host(addr), "-p", port(addr))
}

func (redis) whoAreYou() string {
	return `EVAL "return string.match(redis.call('info', 'server'), 'tcp_port:(%d+)')" 0`
}

// crash ends a database at once, with its child processes.
func crash(p *rig.Process) {
	if !p.Exited() {
		p.Signal(syscall.SIGQUIT)
		p.Wait(rig.Patience)
	}
}

// askOnce returns the reply to a statement on a new connection, or "" if there is none.
func askOnce(kind databaseKind, addr, statement string) string {
	client := kind.client(addr)
	client.Stdin = strings.NewReader(statement + "\n")
	out, _ := client.Output() // a client that is refused prints nothing
	return strings.TrimSpace(string(out))
}

// A pooledSession is a client that keeps its connection through pen.
type pooledSession struct {
	kind databaseKind
	in   io.Writer
	out  *bufio.Scanner
}

func openSession(d *daemon, kind databaseKind) pooledSession {
	d.t.Helper()
	client := kind.client(d.block.Listen())
	in, err := client.StdinPipe()
	must(d.t, err)
	out, err := client.StdoutPipe()
	must(d.t, err)
	must(d.t, client.Start())
	limit := time.AfterFunc(5*time.Minute, func() { client.Process.Kill() })
	d.t.Cleanup(func() {
		limit.Stop()
		client.Process.Kill()
		client.Wait()
	})
	return pooledSession{kind, in, bufio.NewScanner(out)}
}

// server returns the port of the server that answers, or "" if the client has ended.
func (s pooledSession) server() string {
	fmt.Fprintln(s.in, s.kind.whoAreYou())
	s.out.Scan()
	return s.out.Text()
}

// awaitOnly waits until four new clients in a row get that server.
func awaitOnly(d *daemon, kind databaseKind, server int) {
	d.t.Helper()
	var got []string
	poll.Until(d.t, 3*rig.Patience, func() bool {
		got = nil
		for range 4 {
			got = append(got, askOnce(kind, d.block.Listen(), kind.whoAreYou()))
		}
		return slices.Equal(slices.Compact(slices.Clone(got)), []string{port(d.backendAddr(server))})
	}, func() string {
		return fmt.Sprintf("clients get the ports %q, want only %s", got, d.backendAddr(server))
	})
}

// forEachPrimaryCheck runs a test with each kind of database, checked by pen itself and by a script
// that exits with 1 for any failure. The test starts when clients get the primary.
func forEachPrimaryCheck(t *testing.T, test func(d *daemon, kind databaseKind, primary *rig.Process)) {
	tier.OnlyLong(t, "it starts databases")
	t.Parallel()
	newRedis := func(d *daemon) databaseKind { return redis{servers.NewHome(d.t, "redis-server"), d} }
	newPG := func(d *daemon) databaseKind { return newPostgres(d) }
	const script = "health exec {dir}/check; single_primary"
	for name, tt := range map[string]struct {
		create        func(*daemon) databaseKind
		lines, script string
	}{
		"redis":           {create: newRedis, lines: "health redis primary"},
		"postgres":        {create: newPG, lines: "health postgres primary"},
		"redis script":    {newRedis, script, `redis-cli -h $3 -p $4 role | grep -q master`},
		"postgres script": {newPG, script, `$(ls /usr/lib/postgresql/*/bin/psql | tail -1) -XAt -h $3 -p $4 -U pen -c 'SELECT pg_is_in_recovery()' postgres | grep -qx f`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := place(t)
			kind := tt.create(d)
			primary := kind.start(0)
			kind.start(1)
			must(t, rig.WriteProgram(filepath.Join(d.dir, "check"), []byte("#!/bin/sh\n"+tt.script+"\n")))
			d.startWithLines(twoDatabases + tt.lines)
			d.awaitReply("server b", "state failed")
			awaitOnly(d, kind, 0)
			test(d, kind, primary)
		})
	}
}

func TestAFormerPrimaryThatRestartsInItsOldRoleGetsNoClient(t *testing.T) {
	forEachPrimaryCheck(t, func(d *daemon, kind databaseKind, primary *rig.Process) {
		crash(primary)
		kind.promote(1)
		d.awaitReply("server a", "state failed")
		awaitOnly(d, kind, 1)
		kind.start(0)
		d.awaitReply("server a", "why a_second_primary")
		awaitOnly(d, kind, 1)
	})
}

func TestAFormerPrimaryAtANewAddressGetsNoClient(t *testing.T) {
	forEachPrimaryCheck(t, func(d *daemon, kind databaseKind, primary *rig.Process) {
		crash(primary)
		kind.promote(1)
		d.ask("server a port " + port(d.backendAddr(2)))
		awaitOnly(d, kind, 1)
		kind.start(0)
		d.ask("server a port " + port(d.backendAddr(0)))
		d.awaitReply("server a", "why a_second_primary")
		awaitOnly(d, kind, 1)
	})
}

func TestPooledConnectionsFollowASwitchover(t *testing.T) {
	forEachPrimaryCheck(t, func(d *daemon, kind databaseKind, primary *rig.Process) {
		session, first := openSession(d, kind), port(d.backendAddr(0))
		stays := func(when string) {
			if got := session.server(); got != first {
				d.t.Fatalf("%s, the session has the port %q, want %s", when, got, first)
			}
		}
		stays("at first")
		primary.Signal(syscall.SIGSTOP)
		d.awaitReply("server a", "state failed")
		time.Sleep(2 * time.Second)
		primary.Signal(syscall.SIGCONT)
		d.awaitReply("server a", "state up")
		stays("after a stall of the only primary")
		if log := d.Stderr(); strings.Contains(log, "connections reset") { // redis-cli would reconnect in silence
			d.t.Errorf("the stall has ended a session:\n%s", log)
		}

		kind.promote(1)
		d.awaitReply("server b", "state up")
		if _, canDemote := kind.(redis); canDemote {
			askOnce(kind, d.backendAddr(0), "REPLICAOF "+strings.Replace(d.backendAddr(1), ":", " ", 1))
		} else {
			primary.Signal(syscall.SIGTERM) // a smart shutdown refuses logins, and waits for the sessions
		}
		d.logs("connections reset, their server is down")
		awaitOnly(d, kind, 1)
		d.awaitReply("server a", "conn 0 ")
	})
}

// Two poolers of one database both pass the check for a primary.
const poolerLines = twoDatabases + "health postgres primary"

type poolers struct {
	postgres
	first *rig.Process
}

// startPoolers starts PostgreSQL at {c}, and PgBouncers at {a} and {b}.
func startPoolers(d *daemon) *poolers {
	p := &poolers{postgres: newPostgres(d)}
	must(d.t, os.Rename(p.Dir+"/0", p.Dir+"/2"))
	p.start(2)
	p.first = p.startPooler(0)
	p.startPooler(1)
	return p
}

func (p *poolers) startPooler(server int) *rig.Process {
	at, database := p.d.backendAddr(server), p.d.backendAddr(2)
	process := p.Start(peer(p.d.t.(*testing.T), "pgbouncer"), p.File(fmt.Sprint(server, ".ini"), fmt.Sprintf(
		"[databases]\npostgres = host=%s port=%s user=pen\n[pgbouncer]\nlisten_addr = %s\nlisten_port = %s\nunix_socket_dir =\nauth_type = any\n"+
			"log_connections = 0\nlog_disconnections = 0\n",
		host(database), port(database), host(at), port(at))))
	p.d.up(process, at)
	return process
}

// restartFirst lets the pooler at {a} fail and return.
func (p *poolers) restartFirst() {
	p.first.Kill()
	p.d.awaitReply("server a", "state failed", "connection_refused")
	p.first = p.startPooler(0)
}

// awaitSessions waits until new sessions are spread over exactly these servers.
func (p *poolers) awaitSessions(want ...string) {
	p.Helper()
	var got []string
	poll.Until(p, 3*rig.Patience, func() bool {
		before := p.connects()
		for range 4 {
			if askOnce(p, p.d.block.Listen(), "SELECT 1") != "1" {
				p.Fatal("a client is not served")
			}
		}
		used := p.connects()
		maps.DeleteFunc(used, func(name string, n uint64) bool { return n == before[name] })
		got = slices.Sorted(maps.Keys(used))
		return slices.Equal(got, want)
	}, func() string { return fmt.Sprintf("clients get %q, want %q", got, want) })
}

// connects returns how many clients each server has got.
func (p *poolers) connects() map[string]uint64 {
	var n facts.Node
	must(p, json.Unmarshal([]byte(p.d.ask("facts")), &n))
	all := map[string]uint64{}
	for _, v := range n.Services[0].Servers {
		all[v.Name] = v.Connects
	}
	return all
}

func TestTwoPoolersNeedNoSinglePrimary(t *testing.T) {
	tier.OnlyLong(t, "it starts a database")
	t.Parallel()
	d := place(t)
	p := startPoolers(d)
	d.startWithLines(poolerLines + "; no single_primary")
	p.awaitSessions("a", "b")
	p.restartFirst()
	p.awaitSessions("a", "b")
	d.awaitProblems()
	if report := d.ask("doctor"); strings.Contains(report, "primary") {
		t.Errorf("doctor questions the line:\n%s", report)
	}
}
