package commands

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/admin/facts"
)

// logTo writes lines without a time.
func logTo(b *bytes.Buffer) *slog.Logger {
	return slog.New(slog.NewTextHandler(b, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
			return slog.Attr{}
		}
		return a
	}}))
}

// Each reason has its line within seconds, and many clients are few lines.
func TestRefusalsAreFewLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perSecond = 1000
		reasons := []string{"denied", "full", "proxy_header", "tls_handshake", "client_rate"}
		start := time.Now()
		refused := func() (all []facts.Event) {
			n := uint64(time.Since(start)/time.Second) * perSecond / uint64(len(reasons))
			for _, service := range []string{"mail", "web"} {
				for _, why := range reasons {
					all = append(all, facts.Event{Service: service, Why: why, Client: "10.0.0.101", Count: n})
				}
			}
			return all
		}
		var log bytes.Buffer
		ctx, end := context.WithCancel(t.Context())
		go logRefusals(ctx, logTo(&log), refused)
		const seconds = 600
		time.Sleep(seconds * time.Second)
		end()
		synctest.Wait()
		if n := strings.Count(log.String(), "\n"); n > seconds/5 {
			t.Errorf("%d lines in %d seconds", n, seconds)
		}
		for _, service := range []string{"mail", "web"} {
			for _, why := range []string{"client_acl denies it", "the service has no free connection slot", "it sent no PROXY header, or a bad one", "the TLS handshake failed"} {
				line := fmt.Sprintf("msg=\"clients are refused\" service=%s why=%q client=10.0.0.101 count=", service, why)
				if n := strings.Count(log.String(), line); n < 9 || n > 10 {
					t.Errorf("%d lines in ten minutes like %s\n%s", n, line, log.String())
				}
			}
		}
		if strings.Contains(log.String(), facts.RefusalText("client_rate")) {
			t.Errorf("a reason with a line of its own is logged twice:\n%s", log.String())
		}
	})
}

func TestRefusalsOfANewServiceAreLogged(t *testing.T) {
	var log bytes.Buffer
	logged := map[refusalKind]loggedRefusal{}
	now := time.Now()
	for _, count := range []uint64{0, 7, 7, 2} { // of another service with the name, at last
		logRefusal(logTo(&log), []facts.Event{{Service: "web", Why: "denied", Count: count}}, logged, now)
		now = now.Add(refusalLogAgain)
	}
	for _, want := range []string{"count=7\n", "count=2\n"} {
		if strings.Count(log.String(), want) != 1 {
			t.Errorf("no line, or several, with %s in\n%s", want, log.String())
		}
	}
}
