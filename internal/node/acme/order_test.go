package acme

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pen/state"
)

// authority is a CA in memory. Its URLs are /STEP/ORDER/METHOD.
type authority struct {
	*Manager
	t        *testing.T
	site     *state.Machine
	lifetime time.Duration
	// front may answer a request itself, or hold it. It reports whether the request is done with.
	front func(step string, w http.ResponseWriter, r *http.Request) bool
	// validate returns the status of a challenge, and the CA's reason if there is one.
	validate func(name, method string) (status, reason string)

	mu     sync.Mutex
	orders []*testOrder
	issued int
}

type testOrder struct {
	name, method, status, reason string
	chain                        []byte
}

func withAuthority(t *testing.T, names string, f func(*authority)) {
	synctest.Test(t, func(t *testing.T) {
		a := &authority{t: t, site: newSite(t), lifetime: 90 * 24 * time.Hour}
		a.front = func(string, http.ResponseWriter, *http.Request) bool { return false }
		a.validate = func(string, string) (string, string) { return "valid", "" }
		apply(t, a.site, state.Set{Option: state.OptACME, Value: state.Text(names)}, state.Set{Option: state.OptACMECAFile, Value: state.Text("")},
			state.AddService{Service: "plain"}, listen("plain", 80), state.Set{Service: "plain", Option: state.OptHTTP, Value: state.Bool(true)})
		f(a)
	})
}

// run lets a new leader work for that long.
func (a *authority) run(d time.Duration) {
	a.Manager = newManager(a.site)
	a.Transport = a
	runFor(a.t, a.Manager, d)
}

func (a *authority) status(name string) Status { return a.Status(a.site.View(), name) }

func (a *authority) wantValid(name string) {
	a.t.Helper()
	if s := a.status(name); !s.Expires.After(time.Now()) || s.Failures > 0 {
		a.t.Errorf("%s: got %+v, want a valid certificate", name, s)
	}
}

func (a *authority) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Replay-Nonce", "n")
	w.Header().Set("Content-Type", "application/json")
	path := append(strings.Split(r.URL.Path, "/"), "", "")
	if r.Context().Err() == nil && !a.front(path[1], w, r) {
		a.serve(w, r, path[1], path[2], path[3])
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func (a *authority) serve(w http.ResponseWriter, r *http.Request, step, id, method string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var jws struct{ Payload string }
	var request struct {
		Identifiers []struct{ Value string }
		CSR         string
	}
	if r.Body != nil {
		_ = json.NewDecoder(r.Body).Decode(&jws)
		payload, _ := base64.RawURLEncoding.DecodeString(jws.Payload)
		_ = json.Unmarshal(payload, &request)
	}
	if step == "new" {
		id, a.orders = fmt.Sprint(len(a.orders)), append(a.orders, &testOrder{name: request.Identifiers[0].Value})
	}
	o, n := &testOrder{}, 0
	if _, err := fmt.Sscan(id, &n); err == nil && step != "ari" {
		o = a.orders[n]
	}
	at := func(step string) string { return "https://127.0.0.1:1/" + step + "/" + id }
	type object = map[string]any
	reply := object{}
	switch step {
	case "dir":
		reply = object{"newNonce": at("nonce"), "newAccount": at("account"), "newOrder": at("new"), "renewalInfo": "https://127.0.0.1:1/ari"}
	case "account":
		w.Header().Set("Location", at("account"))
		reply["contact"] = []string{"mailto:"}
	case "challenge":
		o.method = method
		o.status, o.reason = a.validate(o.name, method)
	case "authz":
		challenges := []object{}
		for _, method := range []string{http01, tlsALPN01, dns01} {
			c := object{"type": method, "token": "t" + id, "status": "pending", "url": at("challenge") + "/" + method}
			if method == o.method {
				if c["status"] = o.status; o.reason != "" {
					c["error"] = object{"type": "connection", "detail": o.reason}
				}
			}
			challenges = append(challenges, c)
		}
		reply = object{"status": "pending", "challenges": challenges}
		if o.status == "valid" || o.status == "invalid" {
			reply["status"] = o.status
		}
	case "finalize":
		der, _ := base64.RawURLEncoding.DecodeString(request.CSR)
		csr, _ := x509.ParseCertificateRequest(der)
		key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		leaf := &x509.Certificate{DNSNames: csr.DNSNames, NotBefore: time.Now(), NotAfter: time.Now().Add(a.lifetime)}
		o.chain, _ = x509.CreateCertificate(rand.Reader, leaf, leaf, csr.PublicKey, key)
		a.issued++
		fallthrough
	case "new", "order":
		w.Header().Set("Location", at("order"))
		reply = object{"status": "pending", "authorizations": []string{at("authz")}, "finalize": at("finalize"), "certificate": at("cert")}
		if o.chain != nil {
			reply["status"] = "valid"
		} else if o.status == "valid" {
			reply["status"] = "ready"
		}
	case "cert":
		w.Header().Set("Content-Type", "application/pem-certificate-chain")
		_ = pem.Encode(w, &pem.Block{Type: "CERTIFICATE", Bytes: o.chain})
		return
	}
	_ = json.NewEncoder(w).Encode(reply)
}

// fails answers one step with an error page.
func (a *authority) fails(step string, status int, retryAfter string) {
	a.front = func(asked string, w http.ResponseWriter, _ *http.Request) bool {
		if asked != step {
			return false
		}
		w.Header().Set("Content-Type", "text/html")
		w.Header().Set("Retry-After", retryAfter)
		w.Header().Del("Replay-Nonce")
		w.WriteHeader(status)
		return true
	}
}

func (a *authority) recovers() { a.fails("none", 0, "") }

// hangs holds the requests whose path ends so.
func (a *authority) hangs(step, suffix string) {
	a.front = func(asked string, _ http.ResponseWriter, r *http.Request) bool {
		if asked == step && strings.HasSuffix(r.URL.Path, suffix) {
			<-r.Context().Done()
		}
		return r.Context().Err() != nil
	}
}

func TestAChallengeThatStaysUndecidedFails(t *testing.T) {
	for _, c := range []struct {
		status, reason string
		after          time.Duration
		want           string
	}{
		{"invalid", "refused", 5 * time.Second, "connection: refused"},
		{"pending", "refused", 5 * time.Second, "connection: refused"},
		{"processing", "refused", challengeTimeout + 5*time.Second, "connection: refused"},
		{"processing", "", challengeTimeout + 5*time.Second, errUndecided.Error()},
		{"hangs", "", challengeTimeout + 5*time.Second, errUndecided.Error()},
	} {
		withAuthority(t, "a.test", func(a *authority) {
			a.validate = func(_, method string) (string, string) {
				if method == http01 {
					return c.status, c.reason
				}
				return "valid", ""
			}
			if c.status == "hangs" {
				a.hangs("challenge", http01)
			}
			if a.run(c.after); a.status("a.test").Error != "challenge http-01: "+c.want {
				a.t.Errorf("%+v: got %+v", c, a.status("a.test"))
			}
			a.run(20 * time.Second)
			a.wantValid("a.test")
		})
	}
}

func TestASlowNameHoldsUpNoOther(t *testing.T) {
	withAuthority(t, "a.test b.test c.test", func(a *authority) {
		a.validate = func(name, _ string) (string, string) {
			if name == "c.test" {
				return "valid", ""
			}
			return "processing", ""
		}
		a.run(15 * time.Second)
		if a.wantValid("c.test"); len(a.orders) != 3 {
			a.t.Errorf("got %d orders, want 3", len(a.orders))
		}
	})
}

func TestSilentRenewalInformationHoldsUpNoCertificate(t *testing.T) {
	withAuthority(t, "a.test", func(a *authority) {
		a.hangs("ari", "")
		a.run(adviceTimeout + 2*time.Second)
		a.wantValid("a.test")
		if s := a.status("a.test"); s.Expires.Sub(s.Next) != a.lifetime/3 {
			a.t.Errorf("got %+v, want a renewal after two thirds", s)
		}
	})
}

func TestAnErrorPageKeepsTheOrder(t *testing.T) {
	for _, step := range []string{"nonce", "order", "authz", "challenge", "finalize", "cert"} {
		for _, status := range []int{403, 404, 429, 502} {
			withAuthority(t, "a.test", func(a *authority) {
				a.fails("cert", 502, "")
				if step == "nonce" { // which a resumed order needs too
					a.run(5 * time.Second)
					time.Sleep(10 * time.Second)
				}
				a.fails(step, status, "")
				a.run(5 * time.Second)
				if got := a.status("a.test").Error; !strings.HasSuffix(got, fmt.Sprint(": HTTP ", status, " ", http.StatusText(status))) {
					a.t.Errorf("%d for %s: got the error %q", status, step, got)
				}
				a.recovers()
				a.run(3 * time.Minute)
				if a.wantValid("a.test"); len(a.orders) != 1 || a.issued != 1 {
					a.t.Errorf("%d for %s: got %d orders and %d certificates, want one", status, step, len(a.orders), a.issued)
				}
			})
		}
	}
}

func TestTheBackoffAllowsForTheExpiry(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		left        time.Duration
		transient   bool
		asked, want time.Duration
	}{
		{30 * 24 * time.Hour, true, 0, 4 * time.Hour},
		{time.Hour, true, 0, 30 * time.Minute},
		{time.Second, true, 0, 10 * time.Second},
		{-10 * time.Minute, true, 0, 5 * time.Minute},
		{time.Second, false, 0, 50 * time.Minute},
		{time.Second, true, time.Hour, time.Hour},
	} {
		record := state.Certificate{Failures: 9, Expires: state.At(now.Add(c.left))}
		if got := retryTime(record, c.transient, c.asked, now).Sub(now); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestARefusedNameIsTriedDailyAfterAWeek(t *testing.T) {
	const day = 24 * time.Hour
	var c state.Certificate
	for began, now := time.Now(), time.Now(); now.Sub(began) < 30*day; {
		c.Failures++
		pause := retryTime(c, false, 0, now).Sub(now)
		if since := now.Sub(began); since < 6*day && pause == day || since > 7*day && pause != day {
			t.Fatalf("after %v: got a pause of %v", since, pause)
		}
		now = now.Add(pause)
	}
}

func TestRetryAfterCountsForAllNames(t *testing.T) {
	for status, pause := range map[int]time.Duration{429: time.Minute, 503: 30 * time.Minute} {
		withAuthority(t, "a.test b.test c.test", func(a *authority) {
			a.fails("new", status, "1800")
			a.run(10 * time.Second)
			a.recovers()
			if a.run(pause - 20*time.Second); len(a.orders) > 0 || a.status("b.test").Failures > 0 {
				a.t.Errorf("status %d: another name was ordered within %v", status, pause)
			}
			a.run(30 * time.Second)
			a.wantValid("b.test")
		})
	}
}

func TestRenewEndsThePauseOfAllNames(t *testing.T) {
	withAuthority(t, "a.test", func(a *authority) {
		a.fails("new", 503, "1800")
		a.run(10 * time.Second)
		a.recovers()
		if err := a.Renew(a.t.Context(), "a.test"); err != nil {
			a.t.Fatal(err)
		}
		a.run(10 * time.Second)
		a.wantValid("a.test")
	})
}

func TestAProcessingOrderIsPolledAsTheCAAsks(t *testing.T) {
	for retryAfter, want := range map[string]time.Duration{"20": 20 * time.Second, "": 2 * pollInterval} {
		withAuthority(t, "a.test", func(a *authority) {
			var polls []time.Time
			a.front = func(step string, w http.ResponseWriter, _ *http.Request) bool {
				if step != "order" || len(polls) == 2 {
					return false
				}
				polls = append(polls, time.Now())
				w.Header().Set("Retry-After", retryAfter)
				fmt.Fprint(w, `{"status": "processing"}`)
				return true
			}
			a.run(time.Minute)
			a.wantValid("a.test")
			if got := polls[1].Sub(polls[0]); got != want {
				a.t.Errorf("Retry-After %q: got a pause of %v, want %v", retryAfter, got, want)
			}
		})
	}
}
