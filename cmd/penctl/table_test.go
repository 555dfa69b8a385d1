package main

import (
	"strings"
	"testing"
	"time"
)

// now is when the tables of the tests are looked at.
var now = time.Date(2026, 11, 22, 21, 19, 0, 0, time.UTC)

func TestTables(t *testing.T) {
	for _, tt := range []struct{ words, reply, want string }{
		{
			"servers",
			"0 addr 10.0.0.1 port 80 conn 3 max 0 hard 0 weight 0 prio 0 sx 1204 rx 48211 name web1 state up\n" +
				"1 addr ::1 port 80 conn 1 max 10 hard 20 weight 0 prio 0 sx 234 rx 591 name web2 state out until 2026-11-22T22:19:00Z by root@10.0.0.11\n" +
				"2 addr 10.0.0.3 port 80 conn 0 max 0 hard 0 weight 0 prio 0 sx 0 rx 0 state failed since 12 why refused\n" +
				"3 addr 10.0.0.4 port 80 conn 0 max 0 hard 0 weight 0 prio 0 sx 0 rx 0 state failed since 7300\n" +
				"4 addr /run/web port 1 conn 0 max 0 hard 0 weight 0 prio 0 sx 0 rx 0 state out until forever by root\n" +
				"5 addr (unknown address family 0 port 80 conn 0 max 0 hard 0 weight 0 prio 0 sx 0 rx 0 state unused\n" +
				"6 addr 10.0.0.6 port 80 conn 0 max 0 hard 0 weight 0 prio 0 sx 0 rx 0 state out until 2026-11-24T08:00:00Z\n" +
				"7 addr (unknown address family 0 port 80 conn 0 max 0 hard 0 weight 0 prio 0 sx 0 rx 0 state unused why unresolved host web7.example\n" +
				"8 addr 10.0.0.8 port 0 conn 0 max 0 hard 0 weight 0 prio 0 sx 0 rx 0 state unused\n" +
				"9 addr 0.0.0.0 port 80 conn 0 max 0 hard 0 weight 0 prio 0 sx 0 rx 0 state unused\n" +
				"10 addr 10.0.0.9 port 80 conn 0 max 0 hard 0 weight 0 prio 0 sx 0 rx 0 state up share 30\n",
			`
SERVER  NAME  ADDRESS      STATE                                CONN  MAX    SENT  RECEIVED
0       web1  10.0.0.1:80  up                                   3     -      1.2K  48K
1       web2  [::1]:80     out until 22:19 (root@10.0.0.11)     1     10/20  234   591
2       -     10.0.0.3:80  failed 12 s ago: connection refused  0     -      0     0
3       -     10.0.0.4:80  failed 2 h ago                       0     -      0     0
4       -     /run/web     out until enabled (root)             0     -      0     0
5       -     -            not used: no address                 0     -      0     0
6       -     10.0.0.6:80  out until 2026-11-24 08:00           0     -      0     0
7       -     -            not used: web7.example is not found  0     -      0     0
8       -     10.0.0.8:0   not used: no port                    0     -      0     0
9       -     0.0.0.0:80   not used: no address                 0     -      0     0
10      -     10.0.0.9:80  up, slow start at 30 %               0     -      0     0
`,
		},
		{
			"service web server 1",
			"1 addr 10.0.0.1 port 80 conn 3 max 0 hard 0 weight 2 prio 0 sx 0 rx 0 state up\nfigures of pen2, which stands by; pen1 holds the address\n",
			`
SERVER  ADDRESS      STATE  CONN  WEIGHT  SENT  RECEIVED
1       10.0.0.1:80  up     3     2       0     0

figures of pen2, which stands by; pen1 holds the address
`,
		},
		{
			"servers",
			"0 addr 10.0.0.1 port 80 conn 3 max 0 hard 0 weight 0 prio 0 sx 0 rx 0 state silent since 12 why accepted,_no_answer_to_3_clients_in_5_s first_byte_ms 0\n" +
				"1 addr 10.0.0.2 port 80 conn 3 max 0 hard 0 weight 0 prio 0 sx 0 rx 0 state up first_byte_ms 8123\n" +
				"2 addr 10.0.0.3 port 80 conn 0 max 0 hard 0 weight 0 prio 0 sx 0 rx 0 state up\n",
			`
SERVER  ADDRESS      STATE                                                     CONN  FIRST BYTE  SENT  RECEIVED
0       10.0.0.1:80  silent for 12 s: accepted, no answer to 3 clients in 5 s  3     <1 ms       0     0
1       10.0.0.2:80  up                                                        3     8.1 s       0     0
2       10.0.0.3:80  up                                                        0     -           0     0
`,
		},
		{
			"services", "default listen - servers 0 clients 0 conn 0 max 500 waiting 0 state open protocol tcp\n",
			`
SERVICE  LISTEN  PROTOCOL  SERVERS  CLIENTS  CONN  MAX  WAITING  STATE
default  -       tcp       0        0        0     500  0        open
`,
		},
		{
			"services", "a listen - servers 0 clients 0 conn 0 max 500 waiting 0 state open protocol tcp refused_client_conn_max 3 refused_client_rate 0 queued 7 queue 9\n" +
				"b listen - servers 0 clients 0 conn 0 max 500 waiting 0 state open protocol tcp\n",
			`
SERVICE  LISTEN  PROTOCOL  SERVERS  CLIENTS  CONN  MAX  WAITING  STATE  QUEUED  REFUSED_CLIENT_CONN_MAX  REFUSED_CLIENT_RATE
a        -       tcp       0        0        0     500  0        open   7       3                        0
b        -       tcp       0        0        0     500  0        open   -       -                        -
`,
		},
		{
			"client 10.0.0.101",
			"10.0.0.101 service default known yes server 1 name web2 addr 10.0.0.2 port 80 since 720 got hash used 2 connects 14 sx 48211 rx 1204 conn 30 next 2 why failover\n" +
				"connection 4 service default server 1 state open\nconnection 17 service default server 1 state client_closed\n" +
				"10.0.0.101 service web known no conn 0 next none why denied\n" +
				"10.0.0.101 service mail known yes server none used 2 connects 0 sx 0 rx 0 conn 0\n",
			`
10.0.0.101 in service default
  has server 1 web2 (10.0.0.2:80) for 12 min, by the hash of its address
  came last 2 s ago; 14 connects, 48 kB sent to it, 1.2 kB received
  would get server 2 now, because the first choice is not available
  has 30 connections, among them 4, 17 (client closed) now
10.0.0.101 in service web
  not known
  would be refused now: client_acl denies it
  has no connections now
10.0.0.101 in service mail
  known, and has no server
  came last 2 s ago; 0 connects, 0 B sent to it, 0 B received
  has no connections now
`,
		},
		{
			"client 10.0.0.101",
			"10.0.0.101 service web known yes server 1 addr 10.0.0.2 port 80 since 720 got hash used 2 connects 14 sx 48211 rx 1204 conn 1 next 1 why known refusal client_rate limit 100/10 refused 3 refused_why client_rate" +
				" server_state up first_byte_ms 1200 others_first_byte_ms 12 others_min_first_byte_ms 0 others_max_first_byte_ms 1500\nconnection 4 service web server 1 state open quiet 5 client_owed 65536\n" +
				"10.0.0.101 service mail known no conn 0 next none why denied refusal denied list office entry deny_10.0.0.0_255.0.0.0\n",
			`
10.0.0.101 in service web
  has server 1 (10.0.0.2:80) for 12 min, by the hash of its address
  came last 2 s ago; 14 connects, 48 kB sent to it, 1.2 kB received
  server 1 is up, and answers after 1.2 s; the others after <1 ms to 1.5 s
  would get server 1 now, the one that it has
  would be refused now: it connects too often (client_rate 100/10)
  was turned away 3 s ago: it connects too often
  has connection 4 (the client does not take 66 kB that wait for it) now
10.0.0.101 in service mail
  not known
  would be refused now: access list office has "deny 10.0.0.0 255.0.0.0"
  has no connections now
`,
		},
		{
			"events",
			"2026-11-22T11:59:58Z server web: server 1 (10.0.0.1:80) is down: connection refused\nwithout the refusals of pen3: no answer\n",
			`
11:59:58  server   web: server 1 (10.0.0.1:80) is down: connection refused
without the refusals of pen3: no answer
`,
		},
	} {
		var b strings.Builder
		words := strings.Fields(tt.words)
		o, ok := toJSON(words, tt.reply).(object)
		if !ok || !tables[command(words)](&b, o, now) || "\n"+b.String() != tt.want {
			t.Errorf("%s: got %v\n%s\nwant%s", tt.words, ok, b.String(), tt.want)
		}
	}
}

// TestTheOriginalsReplyIsNoTable: it does not tell what the table is for.
func TestTheOriginalsReplyIsNoTable(t *testing.T) {
	for _, words := range []string{"servers", "server 0", "services", "client 10.0.0.1"} {
		for _, reply := range []string{answers["servers"], "", "what is this\n"} {
			var b strings.Builder
			if o, ok := toJSON(strings.Fields(words), reply).(object); ok && tables[command(strings.Fields(words))](&b, o, now) {
				t.Errorf("%s, %q: got\n%s", words, reply, b.String())
			}
		}
	}
}
