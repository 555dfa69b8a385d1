package daemon

import "pen/state"

// ProgramVersion is what `pen --version --json` prints. Before an upgrade a running pen reads it
// from the program on disk, which may be of any other version: keys may only be added.
type ProgramVersion struct {
	Version    string      `json:"version"`
	StateLevel state.Level `json:"state_level"` // the newest that the program can open
}

// OwnVersion returns the ProgramVersion of this program.
func OwnVersion(version string) ProgramVersion { return ProgramVersion{version, state.NewestLevel} }
