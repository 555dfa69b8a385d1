package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"pen/internal/admin/control"
	"pen/internal/admin/doctor/bugreport"
)

// bugReport writes an archive for diagnosis, see package bugreport.
func (r *request) bugReport(ctx context.Context, files []string, stdout, stderr io.Writer) int {
	name := ""
	if len(files) > 0 {
		name, files = files[0], files[1:]
	} else {
		host, _ := os.Hostname()
		name = fmt.Sprintf("pen-report-%s-%s.tar.gz", host, time.Now().Format("20060102-150405"))
	}
	var silent error
	ask := func(ctx context.Context, words ...string) (reply []byte, err error) {
		reply, err = r.Ask(ctx, words...)
		if err == nil && control.Refused(reply) {
			// Some commands are refused normally, as by a standalone node. pid is refused only for
			// lack of a token.
			if pid, _ := r.Ask(ctx, "pid"); control.Refused(pid) {
				err = errors.New(string(bytes.TrimSpace(pid)))
			}
		}
		if err != nil {
			silent = err
		}
		return reply, err
	}
	if err := bugreport.Write(ctx, name, ask, files); err != nil {
		fmt.Fprintf(stderr, "penctl: bugreport: %v\n", err)
		return unreachable
	}
	has := "pen's status, its settings, and the log of two days"
	if silent != nil {
		fmt.Fprintf(stderr, "pen does not answer: %v\n", silent)
		has = "the log of two days, and the network of this machine"
	}
	fmt.Fprintf(stdout, "%s has %s.\nKeys and passwords were removed; names and addresses are in it. Review it before you share it.\n", name, has)
	return done
}
