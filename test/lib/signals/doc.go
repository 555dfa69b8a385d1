// Package signals sends signals to the processes of a test, on Linux. A stop takes effect only when
// each thread next runs, so the package waits for it.
package signals
