//go:build linux

package deploy

import (
	"os"
	"strings"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/servers"
)

const galeraLibrary = "/usr/lib/galera/libgalera_smm.so"

// galera is a cluster of MariaDB on 10.0.1.1 to 10.0.1.3. A node is named by its last digit.
type galera struct {
	site *site
	dir  string
}

// startGalera starts the cluster. The user lb has the password "secret".
func (s *site) startGalera() galera {
	s.t.Helper()
	home := servers.NewHome(s.t, "mariadbd")
	home.CreateMariaDB()
	home.Run("sh", "-ec", "mv data 1; mkdir 2 3")
	g := galera{s, home.Dir}
	g.start("1", "")
	g.start("2", "10.0.1.1")
	g.start("3", "10.0.1.1")
	g.run("1", "CREATE USER lb IDENTIFIED BY 'secret'; CREATE DATABASE shop; CREATE USER ann; GRANT ALL ON shop.* TO ann")
	return g
}

// start waits until the node has the data.
func (g galera) start(node, join string) {
	g.site.t.Helper()
	g.site.startServer(strings.Fields(strings.NewReplacer("DIR", g.dir+"/"+node, "HOST", "10.0.1."+node).Replace(`
		mariadbd --no-defaults --user=nobody --datadir=DIR --tmpdir=DIR --socket=DIR.sock --bind-address=HOST --skip-name-resolve
		--innodb-buffer-pool-size=8M --innodb-log-file-size=4M --binlog-format=ROW --wsrep-on --wsrep-node-address=HOST
		--wsrep-provider-options=gcache.size=4M;gmcast.listen_addr=tcp://HOST:4567
		--wsrep-provider=` + galeraLibrary + " --wsrep-cluster-address=gcomm://" + join))...)
	poll.Until(g.site.t, 4*patience, func() bool {
		_, err := os.Stat(g.dir + "/" + node + ".sock")
		return err == nil
	}, "node "+node+" opens no socket")
	g.run(node, "DO 1")
}

// run repeats statements until they succeed.
func (g galera) run(node, statements string) {
	g.site.t.Helper()
	g.site.clientGets([]string{"mariadb", "--no-defaults", "-S", g.dir + "/" + node + ".sock", "-e", statements})
}

func TestRecipeForGalera(t *testing.T) {
	rig.Slow(t)
	_, err := os.Stat(galeraLibrary)
	rig.Need(t, err == nil, "galera-4")
	s := newRecipeSite(t, "MariaDB or MySQL with Galera", "mariadbd", "mariadb", "wsrep_sst_rsync")
	g := s.startGalera()
	s.shell("echo secret | install -m 0600 /dev/stdin " + s.nodes[0].at("etc/mysql.password"))
	s.startWithoutWarnings()

	sql := func(statements string) []string {
		return []string{"mariadb", "--no-defaults", "-N", "-h", "10.0.0.10", "-u", "ann", "-e", statements}
	}
	const where = "SELECT @@wsrep_node_address, id FROM shop.orders;"
	s.clientGets(sql("CREATE OR REPLACE TABLE shop.orders (id INT PRIMARY KEY); INSERT INTO shop.orders VALUES (7)"))
	s.clientGets(sql(where+" connect; "+where), "10.0.1.1\t7\n10.0.1.1\t7\n")

	// A node that has lost the others still accepts logins.
	g.run("1", "SET GLOBAL wsrep_provider_options = 'gmcast.isolate=1'")
	s.holder(s.nodes...).says("WSREP", "server", "db1")
	s.clientGets(sql(where+" connect; "+where), "10.0.1.2\t7\n10.0.1.2\t7\n")
}
