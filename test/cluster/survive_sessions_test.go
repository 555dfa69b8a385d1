//go:build linux

package cluster

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// session is an interactive program on the clients' machine.
type session struct {
	in  io.Writer
	out *os.File
	r   *bufio.Reader
}

func (s *suite) openSession(t *testing.T, argv ...string) *session {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	in, err := cmd.StdinPipe()
	must(t, err)
	out, w, err := os.Pipe()
	must(t, err)
	defer w.Close()
	cmd.Stdout, cmd.Stderr = w, w
	must(t, s.OnClients(cmd.Start))
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait(); out.Close() })
	return &session{in, out, bufio.NewReader(out)}
}

// expect types a line, and compares the next line of output.
func (s *session) expect(line, want string) error {
	fmt.Fprintln(s.in, line)
	s.out.SetReadDeadline(time.Now().Add(3 * rig.Patience))
	if got, err := s.r.ReadString('\n'); strings.TrimSpace(got) != want {
		return fmt.Errorf("%s: got %q (%v), want %q", line, got, err, want) //nolint:errorlint // err may be nil
	}
	return nil
}

// startServer runs a shell script on the servers' machine, and waits until it listens on the port.
func (s *suite) startServer(t *testing.T, dir string, port int, script string) {
	t.Helper()
	var output strings.Builder
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = dir, &output, &output, time.Second
	must(t, s.OnServers(cmd.Start))
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGINT) // with which both servers end at once, and cleanly
		if cmd.Wait(); t.Failed() {
			t.Logf("the server on port %d said:\n%s", port, &output)
		}
	})
	poll.Until(t, 6*rig.Patience, func() bool {
		listening, _ := s.RunServers(t.Context(), "ss", "-Hltn", fmt.Sprint("sport = :", port))
		return listening != ""
	}, func() string { return fmt.Sprintf("nothing listens on port %d", port) })
}

const postgresScript = `mkdir data; chown 65534:65534 data
run="setpriv --reuid 65534 --regid 65534 --clear-groups %s"
$run/initdb --no-sync -U postgres -A trust data
echo 'host all all 10.0.1.10/32 trust' >>data/pg_hba.conf
exec $run/postgres -D data -h 10.0.1.1 -k '' -F -c shared_buffers=1MB`

// Dropbear reads the keys from the user's home, so it gets an empty one in a namespace of its own.
const sshScript = `ssh-keygen -q -t ed25519 -N '' -f key
dropbearkey -t ed25519 -f host_key
exec unshare --mount sh -ec 'mount -t tmpfs -o mode=700 none ~root; mkdir ~root/.ssh; cp key.pub ~root/.ssh/authorized_keys
exec /usr/sbin/dropbear -F -E -s -r $PWD/host_key -P $PWD/pid -p 10.0.1.1:22'`

// The transaction has a row for each step, and the shell counts them in a variable. Both would be
// lost with their connection.
func TestTransactionAndLoginOutliveThreeFailures(t *testing.T) {
	rig.Slow(t)
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	rig.Need(t, len(found) > 0, "postgresql")
	for _, program := range []string{"/usr/sbin/dropbear", "ssh"} {
		_, err := exec.LookPath(program)
		rig.Need(t, err == nil, program)
	}
	bin, dir := found[len(found)-1], rig.Dir(t)
	s := prepareSurvival(t, 3, append(surviving("db", 5432), surviving("ssh", 22)...)...)
	s.startServer(t, dir, 5432, fmt.Sprintf(postgresScript, bin))
	s.startServer(t, dir, 22, sshScript)
	must(t, s.Start(s.Nodes...))
	s.well(t)

	psql := []string{bin + "/psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-h", "10.0.0.10", "-U", "postgres"}
	db := s.openSession(t, psql...)
	must(t, db.expect("BEGIN; CREATE TABLE steps (n serial); SELECT host(inet_client_addr());", backVIP))
	login := s.openSession(t, "ssh", "-F", "none", "-T", "-i", dir+"/key", "-o", "BatchMode=yes", "-o", "LogLevel=ERROR", "-o", "IdentityAgent=none",
		"-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile="+dir+"/known_hosts", "root@10.0.0.10", "sh")
	must(t, login.expect("n=0; echo ${SSH_CLIENT%% *}", backVIP))
	steps := 0
	for _, d := range []departure{byPowerCut, byKill, byFreeze} {
		s.outlive(t, d, 2, func() error {
			steps++
			if err := db.expect("INSERT INTO steps DEFAULT VALUES RETURNING n;", fmt.Sprint(steps)); err != nil {
				return err
			}
			return login.expect("echo $((n += 1))", fmt.Sprint(steps))
		})
	}
	must(t, db.expect("COMMIT; SELECT 'committed';", "committed"))
	must(t, s.openSession(t, psql...).expect("SELECT count(*) FROM steps;", fmt.Sprint(steps)))
}
