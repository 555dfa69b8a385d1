package proxy

import "time"

// A busy machine may keep a loop from running for longer than a command should wait.
func init() { callTimeout = 10 * time.Second }
