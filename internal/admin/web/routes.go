package web

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net/http"

	"pen/internal/admin/control"
	"pen/internal/admin/facts"
	"pen/internal/base/notice"
)

//go:embed page
var page embed.FS

// routes returns the handler for all routes. The patterns also restrict the methods.
func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	for path, file := range map[string]struct{ name, kind string }{
		"/{$}":      {"index.html", "text/html"},
		"/page.css": {"page.css", "text/css"},
		"/page.js":  {"page.js", "text/javascript"},
		"/icon.svg": {"icon.svg", "image/svg+xml"},
	} {
		text, err := page.ReadFile("page/" + file.name)
		if err != nil {
			panic(err) // a bug: the files are embedded
		}
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", file.kind+"; charset=utf-8")
			_, _ = w.Write(text) // the peer may have gone
		})
	}
	mux.HandleFunc("GET /live", s.serveLive)
	mux.HandleFunc("GET /metrics", s.opts.Metrics)
	mux.HandleFunc("GET /healthz", plain(func() (string, error) { return "ok", nil }))
	mux.HandleFunc("GET /readyz", plain(s.opts.Node.ReadyText))
	mux.HandleFunc("GET /holder", plain(s.opts.Node.HolderText))
	mux.HandleFunc("GET /api/v1", func(w http.ResponseWriter, r *http.Request) {
		answer(w, s.opts.Node.Facts(r.Context()))
	})
	mux.HandleFunc("GET /api/v1/events", func(w http.ResponseWriter, r *http.Request) {
		answer(w, s.events(r.Context()))
	})
	mux.HandleFunc("GET /api/v1/history", func(w http.ResponseWriter, r *http.Request) {
		answer(w, s.opts.Node.History(r.Context()))
	})
	mux.HandleFunc("GET /api/v1/client/{address}", func(w http.ResponseWriter, r *http.Request) {
		known, err := s.opts.Node.Client(r.Context(), r.PathValue("address"))
		if err != nil {
			refuse(w, http.StatusBadRequest, err.Error())
			return
		}
		answer(w, known)
	})
	mux.HandleFunc("POST /api/v1/token", s.withToken(func(w http.ResponseWriter, _ *http.Request, t *control.Token) {
		answer(w, map[string]string{"name": t.Name, "level": t.Level.String()})
	}))
	mux.HandleFunc("POST /api/v1/preview", s.action(func(ctx context.Context, _ string, a facts.Action) (object, error) {
		p, err := s.opts.Node.Preview(ctx, a)
		return object{"text": p.Text, "basis": p.Basis}, err
	}))
	mux.HandleFunc("POST /api/v1/act", s.action(func(ctx context.Context, by string, a facts.Action) (object, error) {
		reply, err := s.opts.Node.Act(ctx, by, a)
		if err == nil {
			s.actions.Add(1)
		}
		return object{"text": reply}, err
	}))
	return mux
}

// plain answers with one line of text and 200 or 503, for health checkers.
func plain(ask func() (string, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		text, err := ask()
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		if err != nil {
			text = err.Error()
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		io.WriteString(w, text+"\n")
	}
}

// maxEvents is the most events in one response.
const maxEvents = 100

// events returns the latest events.
func (s *Server) events(ctx context.Context) any {
	var reply struct {
		Events []facts.Event `json:"events"`
		Silent []string      `json:"silent"` // nodes whose own events are missing
	}
	all, silent := s.opts.Node.Events(ctx)
	reply.Events = facts.LatestEvents(all, maxEvents)
	reply.Silent = append([]string{}, silent...)
	return reply
}

func answer(w http.ResponseWriter, v any) { respond(w, http.StatusOK, v) }

func refuse(w http.ResponseWriter, status int, why string) {
	respond(w, status, map[string]string{"error": why})
}

func respond(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // the peer may have gone
}

// object is a JSON object.
type object map[string]any

// action returns a handler that checks the token, decodes the request's action and passes it to do.
func (s *Server) action(do func(ctx context.Context, by string, a facts.Action) (object, error)) http.HandlerFunc {
	return s.withToken(func(w http.ResponseWriter, r *http.Request, t *control.Token) {
		var a facts.Action
		kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
		body := json.NewDecoder(http.MaxBytesReader(w, r.Body, bodySize))
		body.DisallowUnknownFields()
		if kind != "application/json" {
			refuse(w, http.StatusUnsupportedMediaType, "expected application/json")
			return
		}
		if err := body.Decode(&a); err != nil {
			refuse(w, http.StatusBadRequest, "expected an action: "+err.Error())
			return
		}
		if _, err := body.Token(); !errors.Is(err, io.EOF) {
			refuse(w, http.StatusBadRequest, "expected one action and nothing after it")
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), actionTime)
		defer cancel()
		ctx, notices := notice.Collect(ctx)
		reply, err := do(ctx, t.Name, a)
		extendWriteDeadline(w) // the action may have outlasted the write deadline
		status := http.StatusOK
		if err != nil {
			status, reply = http.StatusConflict, object{"error": err.Error()}
		}
		if all := notices.Take(); len(all) > 0 {
			reply["notices"] = all
		}
		respond(w, status, reply)
	})
}
