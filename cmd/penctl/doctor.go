package main

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"pen/internal/admin/control"
)

// doctor prints what pen finds. The exit status tells scripts whether there is something to mend.
func (r *request) doctor(ctx context.Context, stdout, stderr io.Writer) int {
	reply, err := r.Ask(ctx, "doctor")
	json := reply
	if err == nil && r.format == "json" && !control.Refused(reply) {
		json, err = r.Ask(ctx, "doctor", "json")
	}
	if err != nil {
		fmt.Fprintln(stderr, err)
		return unreachable
	}
	_, _ = stdout.Write(json)
	switch {
	case control.Refused(reply):
		return refused
	case !bytes.Contains(reply, []byte("nothing to mend: ")):
		return toMend
	}
	return done
}
