// Try shows pen at work on one machine: three small web servers, pen in front
// of them, a few clients that come back, and a server that fails. It uses
// loopback only and ends by itself.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"pen/test/tools/demo/single"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := single.Show(ctx, "bin"); err != nil {
		fmt.Fprintln(os.Stderr, "try:", err)
		os.Exit(1)
	}
}
