//go:build linux

package cloud

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"pen/test/lib/rig"
)

// hetzner mocks a project with one Floating IP, on the second page of the list.
type hetzner struct {
	ip string
	// Guarded by provider.mu:
	strict      bool // an assigned address must be unassigned first
	locked      bool // by something that the address's actions do not show
	actionFails bool
	fixedReply  *string // with status 200, to every request
}

func newHetzner(t *testing.T, h *hetzner) *provider {
	rig.Slow(t) // each action takes a second, and jq starts slowly
	return newProvider(t, "hetzner", "TOKEN=secret", h.api)
}

func (h *hetzner) api(p *provider, node int) http.Handler {
	const firstServer = 4710
	refuse := func(w http.ResponseWriter, status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "{\n  \"error\": {\"code\": %q, \"message\": \"refused\"}\n}\n", code)
	}
	ip := func() string {
		server := "null"
		if p.owner != 0 {
			server = fmt.Sprint(firstServer + p.owner)
		}
		return fmt.Sprintf(`{"id": 42, "ip": %q, "server": %s}`, h.ip, server)
	}
	action := func(status, failure string) string {
		return fmt.Sprintf(`{"id": 13, "command": "assign_floating_ip", "status": %q, "error": %s}`, status, failure)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metadata/instance-id", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, firstServer+node) })
	handle := func(pattern string, f http.HandlerFunc) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Header.Get("Authorization") != "Bearer secret":
				refuse(w, 401, "unauthorized")
			case h.fixedReply != nil:
				fmt.Fprint(w, *h.fixedReply)
			case p.limited():
				refuse(w, 429, "rate_limit_exceeded")
			default:
				f(w, r)
			}
		})
	}
	handle("GET /api/floating_ips", func(w http.ResponseWriter, r *http.Request) {
		list, next := `{"id": 1, "ip": "192.0.2.1", "server": 4711}, {"id": 2, "ip": "2001:db8::/64", "server": 4711}`, "2"
		if r.FormValue("page") == "2" {
			list, next = ip(), "null"
		}
		fmt.Fprintf(w, `{"floating_ips": [%s], "meta": {"pagination": {"next_page": %s}}}`, list, next)
	})
	handle("GET /api/floating_ips/42", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"floating_ip": %s}`, ip()) })
	handle("GET /api/floating_ips/42/actions", func(w http.ResponseWriter, _ *http.Request) {
		running := ""
		if p.moving {
			running = action("running", "null")
		}
		fmt.Fprintf(w, `{"actions": [%s]}`, running)
	})
	handle("POST /api/floating_ips/42/actions/{verb}", func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Server int }
		assign := r.PathValue("verb") == "assign"
		switch {
		case json.NewDecoder(r.Body).Decode(&body) != nil || r.Header.Get("Content-Type") != "application/json":
			refuse(w, 400, "json_error")
		case p.moving || h.locked:
			refuse(w, 423, "locked")
		case assign && h.strict && p.owner != 0:
			refuse(w, 422, "floating_ip_assigned")
		default:
			if !h.actionFails {
				p.move(max(body.Server-firstServer, 0))
			}
			w.WriteHeader(http.StatusCreated)
			fmt.Fprintf(w, `{"action": %s}`, action("running", "null"))
		}
	})
	handle("GET /api/actions/13", func(w http.ResponseWriter, _ *http.Request) {
		a := action("success", "null")
		if p.moving {
			a = action("running", "null")
		} else if h.actionFails {
			a = action("error", `{"code": "action_failed", "message": "Action failed"}`)
		}
		fmt.Fprintf(w, `{"action": %s}`, a)
	})
	return mux
}

func TestHetznerMovesTheAddress(t *testing.T) {
	h := &hetzner{ip: "203.0.113.7"}
	p := newHetzner(t, h)
	p.expect(1, "check 203.0.113.7 0", 1, "")
	p.expect(1, "take 203.0.113.7 1", 0, "")
	p.has(1, 1)
	p.expect(1, "take 203.0.113.7 1", 0, "")
	p.has(1, 1)
	p.expect(1, "check 203.0.113.7 1", 0, "")
	p.expect(2, "check 203.0.113.7 0", 1, "")
}

func TestHetznerWaitsForAFormerHoldersAction(t *testing.T) {
	p := newHetzner(t, &hetzner{ip: "203.0.113.7"})
	p.set(func() { p.owner, p.delay = 1, 800*time.Millisecond; p.move(2); p.delay = 0 })
	p.expect(1, "take 203.0.113.7 3", 0, "")
	p.has(1, 2)
}

func TestHetznerUnassignsIfItMust(t *testing.T) {
	p := newHetzner(t, &hetzner{ip: "2001:db8:0:7::/64", strict: true})
	p.set(func() { p.owner = 1 })
	p.expect(2, "take 2001:db8:0:7::1 2", 0, "")
	p.has(2, 2)
}

// No failure may look like "elsewhere".
func TestHetznerErrors(t *testing.T) {
	h := &hetzner{ip: "203.0.113.7", locked: true}
	p := newHetzner(t, h)
	p.expect(1, "release 203.0.113.7 1", 2, "usage")
	p.expect(1, "take - 1", 2, "name it with vip")
	p.expect(1, "check 203.0.113.70 1", 2, "is no Floating IP of this project")
	p.expect(1, "take 203.0.113.7 1", 2, "HTTP 423: locked")
	p.set(func() { h.locked, h.actionFails = false, true })
	p.expect(1, "take 203.0.113.7 1", 2, "assign_floating_ip: action_failed")
	p.set(func() { p.budget = 1 })
	p.expect(1, "check 203.0.113.7 1", 2, "HTTP 429: rate_limit_exceeded")
	p.set(func() { p.broken = true })
	p.expect(1, "check 203.0.113.7 1", 2, "HTTP 502")
	p.set(func() { p.broken = false })
	for reply, want := range map[string]string{
		"": "HTTP 200 without a JSON object",
		`{"floating_ips": [], "meta": {"pagination": {"next_page": 1}}}`: "is no Floating IP",
	} {
		p.set(func() { h.fixedReply = &reply })
		p.expect(1, "check 203.0.113.7 1", 2, want)
	}
	p.configure("TOKEN=expired")
	p.expect(1, "check 203.0.113.7 1", 2, "HTTP 401: unauthorized")
	p.configure("API=http://127.0.0.1:1")
	p.expect(1, "check 203.0.113.7 1", 2, "curl: (7)")
	p.configure("TOKEN=")
	p.expect(1, "check 203.0.113.7 1", 2, "TOKEN")
	p.has(0, 0)
}
