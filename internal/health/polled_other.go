//go:build !linux

package health

// polledChecks exist only on Linux; elsewhere each check has its own goroutine.
type polledChecks[K comparable] struct{}

func (polledChecks[K]) any() bool                  { return false }
func (polledChecks[K]) close()                     {}
func (m *Monitor[K]) advancePolled()               {}
func (m *Monitor[K]) startPolled(_ *watch[K]) bool { return false }
