package servers

import (
	"fmt"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// MariaDB is a running server with its default settings. It offers TLS.
type MariaDB struct {
	*Home
	*rig.Process
	Port int
}

// StartMariaDB starts a server at an address of this machine, and waits until it answers.
func StartMariaDB(t testing.TB, address string, args ...string) *MariaDB {
	t.Helper()
	h := NewHome(t, "mariadbd")
	rig.Need(t, find("mariadb") != "", "mariadb (.ci/peers installs it)")
	h.File("pair.pem", rig.Certificate(t))
	h.CreateMariaDB()
	m := &MariaDB{Home: h, Port: rig.NewPort(t)}
	m.Process = h.Start("mariadbd", append([]string{
		"--no-defaults", "--datadir={dir}/data", "--tmpdir={dir}", "--socket={dir}/sock",
		"--innodb-buffer-pool-size=8M", "--innodb-log-file-size=4M",
		"--ssl-cert={dir}/pair.pem", "--ssl-key={dir}/pair.pem", "--bind-address=" + address, fmt.Sprintf("--port=%d", m.Port),
	}, args...)...)
	poll.Until(t, 3*rig.Patience, func() bool { return h.Command("mariadb", client("SELECT 1")...).Run() == nil }, "MariaDB does not answer")
	return m
}

// CreateMariaDB creates the system tables in {dir}/data.
func (h *Home) CreateMariaDB() {
	h.Helper()
	// A server that starts deletes the temporary tables in its tmpdir, also those of another.
	h.Run("sh", "-c", `mkdir {dir}/data && cd /usr/share/mysql && { echo 'CREATE DATABASE mysql;'; echo 'USE mysql;'; echo 'SET @skip_auth_anonymous=1, @auth_root_socket=NULL;'
		cat mysql_system_tables.sql mysql_performance_tables.sql mysql_system_tables_data.sql; } |
		mariadbd --no-defaults --bootstrap --datadir={dir}/data --tmpdir={dir} --innodb-buffer-pool-size=8M --innodb-log-file-size=4M`)
}

func client(statements string) []string {
	return []string{"--no-defaults", "--socket={dir}/sock", "--user=root", "--skip-column-names", "--execute", statements}
}

// SQL runs statements as root and returns the rows.
func (m *MariaDB) SQL(statements string) string {
	m.Helper()
	return m.Run("mariadb", client(statements)...)
}

// Complaints returns the server's log and its counters of failed connections and logins.
func (m *MariaDB) Complaints() string {
	m.Helper()
	return m.Stderr() + m.SQL(`SHOW GLOBAL STATUS WHERE Variable_name RLIKE '^(Aborted_|Access_denied|Connection_errors)'`)
}
