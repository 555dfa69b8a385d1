//go:build !linux

package health

// plainChecks are made by one goroutine for many servers, where sockets can be had that do not block.
type plainChecks[K comparable] struct{}

func (plainChecks[K]) any() bool                  { return false }
func (plainChecks[K]) close()                     {}
func (m *Monitor[K]) pollPlain()                  {}
func (m *Monitor[K]) startPlain(_ *watch[K]) bool { return false }
