//go:build !linux

package privileges

// MissingForSurvive returns nil: there are no capabilities.
func MissingForSurvive() []MissingCapability { return nil }

// DropBPF does nothing.
func DropBPF() error { return nil }

// DroppedBPF returns false.
func DroppedBPF() bool { return false }
