package proxy

import "testing"

// A service that is full evicts idle connections for waiting clients, and raises an alert.
func TestAServiceWithoutDescriptorsIsFullBelowItsConnMax(t *testing.T) {
	s := newTestProxy(t, Options{Files: 100}, startServer(t, loopback, echo))
	if s.Stats("").Full {
		t.Error("the service is full without any client")
	}
	taken := s.engine.filesLeft()
	s.engine.reserveFiles(taken) // by other services
	defer s.engine.releaseFiles(taken)
	if !s.Stats("").Full {
		t.Error("the service is not full, although no descriptor is left")
	}
}
