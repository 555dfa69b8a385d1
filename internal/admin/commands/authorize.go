package commands

import (
	"fmt"

	"pen/internal/admin/control"
)

// authorize refuses a request that needs a higher level than its sender has, and writes the error
// reply.
func (h *Handler) authorize(from control.Peer, r request) error {
	need := h.levelFor(r)
	if from.Level >= need {
		return nil
	}
	h.forbidden.Add(1)
	if from.Name == "" {
		return replyError(r.w, fmt.Errorf("this needs a token of level %s: penctl takes it from PENCTL_TOKEN", need))
	}
	return replyError(r.w, fmt.Errorf("this needs a token of level %s; that of %s has %s", need, from.Name, from.Level))
}

// Forbidden is the number of commands that were refused for their sender's level.
func (h *Handler) Forbidden() uint64 { return h.forbidden.Load() }

// levelFor returns the lowest level that permits a request. Anything not listed needs All, so a new
// command is restricted by default.
func (h *Handler) levelFor(r request) control.Level {
	switch r.name() {
	case "bans", "client", "config", "connection", "counters", "diff", "doctor", "events", "facts", "help", "mode", "pid",
		"recent", "servers", "services", "socket", "status",
		"cluster", "cluster diff", "cluster digest", "cluster json", "cluster log":
		return control.Read
	case "ban", "unban", "maintenance", "rebalance", "close", "reopen", "cluster close", "cluster rehearse", "cluster transfer", "cluster undrain":
		return control.Operate
	case "cluster drain":
		if r.arg(1) == "check" {
			return control.Read
		}
		return control.Operate
	case "connections":
		if r.Connections().Close {
			return control.Operate
		}
		return control.Read
	case "certificates", "revisions":
		if len(r.Args) == 0 {
			return control.Read
		}
	case "machine":
		if len(r.Args) == 1 {
			return control.Read
		}
		return control.Operate
	case "server":
		return h.levelForServer(r)
	case "acl":
		if r.AsksHits() {
			return control.Read
		}
	}
	if r.AsksValue() {
		return control.Read
	}
	return control.All
}

// levelForServer lets Operate take a server out and back, and neither add nor change one.
func (h *Handler) levelForServer(r request) control.Level {
	switch {
	case r.IsServerQuery():
		return control.Read
	case r.No:
		return control.All
	}
	for i := 1; i < len(r.Args); i += 2 {
		switch r.Args[i].Text {
		case "state", "admit", "disable", "enable":
		case "blacklist", "close":
			// Beyond the end of the list these can make it longer.
			if s := h.State.View().Service(r.Service); s != nil && s.Numbers.Of(r.Slot(s)) >= len(s.ByNumber().Servers) {
				return control.All
			}
		default:
			return control.All
		}
	}
	return control.Operate
}
