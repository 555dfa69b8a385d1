package simulation

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"pen/internal/base/wait"
	"pen/internal/host/program"
)

// This file has what the nodes rely on: servers, DNS, programs, the provider and the CA.

var (
	serverNetwork = netip.MustParsePrefix("10.1.0.0/16")
	streamServer  = netip.MustParseAddrPort("10.1.9.1:90")
)

// servers are two databases, of which only the primary passes its check. They keep their old
// addresses when they get new ones.
type servers struct {
	primary, generation   byte
	replicaDown, dnsFails bool
}

func (v *servers) addr(n byte) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 1, n, 1 + v.generation})
}

func (v *servers) isReplica(a netip.Addr) bool { return a.As4()[2] == 1-v.primary }

func (v *servers) accepts(a netip.Addr) bool {
	return serverNetwork.Contains(a) && (!v.replicaDown || !v.isReplica(a))
}

// reply tells a UDP client its source, and a TCP client its server.
func (v *servers) reply(c *socket, request []byte) []byte {
	switch {
	case c.datagrams:
		return []byte(c.local.String())
	case !bytes.Contains(request, []byte("HTTP/")):
		return []byte(c.remote.String())
	case v.isReplica(c.remote.Addr()):
		return []byte("HTTP/1.1 503 Replica\r\nContent-Length: 0\r\n\r\n")
	}
	return []byte("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
}

// dialNameServer is the Dial of a net.Resolver that knows db0 and db1.
func (s *site) dialNameServer(context.Context, string, string) (net.Conn, error) {
	defer s.lock()()
	client, server := net.Pipe()
	go answerDNS(server, s.servers)
	return client, nil
}

func answerDNS(conn net.Conn, v servers) {
	defer conn.Close()
	var m dnsmessage.Message
	query := make([]byte, 512)
	if n, err := conn.Read(query); err != nil || m.Unpack(query[2:n]) != nil {
		return
	}
	m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
	if q := m.Questions[0]; v.dnsFails {
		m.RCode = dnsmessage.RCodeServerFailure
	} else if q.Type == dnsmessage.TypeA {
		a := &dnsmessage.AResource{A: v.addr(q.Name.Data[len("db")] - '0').As4()}
		m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: a}}
	}
	b, _ := m.Pack()
	conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(b))), b...))
}

// exit1 returns the error of a program that exits with status 1, which only a process can make.
var exit1 = sync.OnceValue(func() error { return exec.Command("/bin/sh", "-c", "exit 1").Run() })

// runProgram is the program.Runner of a process.
func (p *process) runProgram(ctx context.Context, c *program.Command) error {
	s, m := p.site, p.machine
	defer s.lock()()
	switch name := filepath.Base(c.File); {
	case p.dead || m.isClone():
	case name == "provider":
		return p.callProvider(ctx, c.Args[0], netip.MustParseAddr(c.Args[1]))
	case name == "notify":
		if p.notified = c.Args[0]; p.notified == "holder" {
			s.notifiedHolder = m
		}
	case c.Args[0] != strconv.Itoa(m.brokenCheck):
		p.lastPass = time.Now()
	case m.checkHangs:
		s.unlocked(func() { <-ctx.Done() })
		return ctx.Err()
	default:
		return exit1()
	}
	return nil
}

const providerTime = 700 * time.Millisecond

func (p *process) callProvider(ctx context.Context, action string, a netip.Addr) error {
	s, m := p.site, p.machine
	switch s.unlocked(func() { wait.Sleep(ctx, providerTime) }); {
	case ctx.Err() != nil:
		return ctx.Err()
	case p.dead || m.isolated || m.noToken:
		s.providerFailed[m] = time.Now()
		return errors.New("exit status 2")
	case action == "take":
		s.provider[a] = m
		p.hasTaken = true
		s.noteTenures()
	case s.provider[a] != m:
		return exit1()
	}
	return nil
}

const certificateLifetime = time.Minute

// An authority is a CA that needs no challenge. Its URLs are /RESOURCE/ORDER.
type authority struct {
	failing, silent string   // the resource that gets an error page, and no answer
	issued          [][]byte // by order; nil: not yet
	unfetched       bool     // the last certificate that was issued
}

// RoundTrip carries a request to the CA.
func (p *process) RoundTrip(r *http.Request) (*http.Response, error) {
	s, w := p.site, httptest.NewRecorder()
	defer s.lock()()
	resource, order, _ := strings.Cut(r.URL.Path[1:], "/")
	switch {
	case p.dead || p.machine.isolated || p.machine.isClone():
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.EHOSTUNREACH}
	case resource == s.ca.silent:
		s.unlocked(func() { <-r.Context().Done() })
		return nil, r.Context().Err()
	case resource == s.ca.failing:
		http.Error(w, "bad gateway", http.StatusBadGateway)
	default:
		// In a pair, the node that has the order may be away.
		s.demand(follows, resource != "new" || !s.ca.unfetched || s.is("pair"), "%s abandons a certificate that is issued", p.machine)
		n, _ := strconv.Atoi(order)
		s.ca.serve(w, r, resource, n)
	}
	return w.Result(), nil
}

func (a *authority) serve(w http.ResponseWriter, r *http.Request, resource string, order int) {
	at := func(resource string) string { return fmt.Sprintf("https://ca.test/%s/%d", resource, order) }
	w.Header().Set("Replay-Nonce", "n")
	w.Header().Set("Content-Type", "application/json")
	reply := map[string]any{}
	switch resource {
	case "directory":
		reply = map[string]any{"newNonce": at("nonce"), "newAccount": at("account"), "newOrder": at("new"), "renewalInfo": at("advice")}
	case "account":
		w.Header().Set("Location", at("account"))
		reply["contact"] = []string{"mailto:admin@shop.test"}
	case "advice":
		reply["suggestedWindow"] = map[string]time.Time{"start": time.Now().Add(certificateLifetime / 2), "end": time.Now().Add(certificateLifetime * 2 / 3)}
	case "certificate":
		a.unfetched = false
		w.Header().Set("Content-Type", "application/pem-certificate-chain")
		pem.Encode(w, &pem.Block{Type: "CERTIFICATE", Bytes: a.issued[order]})
		return
	case "new", "finalize", "order":
		switch resource {
		case "new":
			order, a.issued = len(a.issued), append(a.issued, nil)
		case "finalize":
			a.issued[order], a.unfetched = issue(r), true
		}
		w.Header().Set("Location", at("order"))
		if reply["status"], reply["finalize"] = "ready", at("finalize"); a.issued[order] != nil {
			reply["status"], reply["certificate"] = "valid", at("certificate")
		}
	}
	json.NewEncoder(w).Encode(reply)
}

func issue(r *http.Request) []byte {
	var request struct{ Payload, CSR string }
	must(json.NewDecoder(r.Body).Decode(&request))
	payload, _ := base64.RawURLEncoding.DecodeString(request.Payload)
	must(json.Unmarshal(payload, &request))
	der, _ := base64.RawURLEncoding.DecodeString(request.CSR)
	csr, err := x509.ParseCertificateRequest(der)
	must(err)
	leaf := &x509.Certificate{DNSNames: csr.DNSNames, NotBefore: time.Now(), NotAfter: time.Now().Add(certificateLifetime)}
	der, err = x509.CreateCertificate(rand.Reader, leaf, leaf, csr.PublicKey, ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	must(err)
	return der
}
