// Package sysmon makes system calls on Linux in ways that let the Go runtime's monitor thread
// sleep. An ordinary system call wakes that thread, which then polls every 20 µs until all
// processors (Ps) are idle again. In a quiet process that costs more than the work itself.
package sysmon
