package commands

import (
	"io"
	"log/slog"
	"strings"
	"testing"

	"pen/internal/admin/control"
	"pen/internal/config"
	"pen/state"
)

func TestChangesHideWhatServersGetInHeaders(t *testing.T) {
	rule := func(response bool, action state.HeaderAction, value string) state.Op {
		return state.SetHeader{Rule: state.HeaderRule{Response: response, Action: action, Name: "Key", Value: value}}
	}
	for op, want := range map[state.Op]string{
		rule(false, state.HeaderSet, "s3cr3t"): "header request set Key (hidden)",
		rule(false, state.HeaderAdd, "s3cr3t"): "header request add Key (hidden)",
		rule(false, state.HeaderRemove, ""):    "header request remove Key",
		rule(true, state.HeaderSet, "s3cr3t"):  "header response set Key (hidden)",

		state.SetHealthHeader{Header: state.HealthHeader{Name: "Key", Value: "s3cr3t"}}: "health_header Key (hidden)",
		state.SetHealthHeader{Header: state.HealthHeader{Name: "Key"}}:                  "no health_header Key",
	} {
		if got := new(Handler).opText(op); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestASummaryOfChangesHidesWhatServersGet(t *testing.T) {
	for line, want := range map[string]string{
		"header request set Authorization Bearer s3cr3t": "+ header request set Authorization (hidden)",
		"service shop header request add Key s3cr3t":     "+ service shop header request add Key (hidden)",
		"service shop health_header Key s3cr3t":          "+ service shop health_header Key (hidden)",
		`health tcp AUTH\x20s3cr3t\r\n +OK`:              "+ health tcp (hidden)",
		"service dns health udp s3cr3t ok":               "+ service dns health udp (hidden)",
		"health https GET /up?key=s3cr3t 200":            "+ health https GET /up?(hidden) 200",
		"health http /up 200":                            "+ health http /up 200",
		"path / deny if header Key s3cr3t":               "+ path / deny if header Key (hidden)",
		"health tcp":                                     "+ health tcp",
		"header request remove Key":                      "+ header request remove Key",
		"header request set Key $client":                 "+ header request set Key $client",
	} {
		if got := ChangeSummary([]config.Difference{{Line: line, Second: true}}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestTheLogHidesTheSecretOfARefusedCommand(t *testing.T) {
	var log strings.Builder
	h := &Handler{}
	h.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	h.Daemon = alone{}
	h.State = emptyStore{}
	h.Handle(t.Context(), control.Peer{Level: control.Read}, "header  request set Key s3cr3t", io.Discard)
	if got := log.String(); strings.Contains(got, "s3cr3t") || !strings.Contains(got, `msg=refused command="header request set Key (hidden)"`) {
		t.Errorf("got %q, want the refusal without the value", got)
	}
}

// emptyStore is a Store that has only a view.
type emptyStore struct{ Store }

func (emptyStore) View() *state.View { return state.New().View() }
