package policy

import (
	"slices"

	"pen/proxy/internal/linefile"
	"pen/state"
)

// LineFile is the file of a `path` or `auth` line, which may change without a new configuration.
type LineFile interface {
	// Current returns the file's last valid version, or nil. It must not block.
	Current() *linefile.Contents
}

// OpenLineFile returns the File of a line, even with an error. old is the file whose remembered passwords
// it inherits, or nil.
type OpenLineFile func(line state.Restriction, old LineFile) (LineFile, error)

// LocalFiles returns the files of the service's lines that are not stored in a revision.
func (s *Service) LocalFiles() (all []LineFile) {
	for _, r := range s.rules.Load().restrictions {
		if r.file != nil && !state.IsStored(r.File()) && !slices.Contains(all, r.file) {
			all = append(all, r.file)
		}
	}
	return all
}

// ContentsOf returns the version in force of the file of one of the service's lines, or nil.
func (s *Service) ContentsOf(line state.Restriction) *linefile.Contents {
	for _, r := range s.rules.Load().restrictions {
		if r.file != nil && r.Kind == line.Kind && r.File() == line.File() {
			return r.file.Current()
		}
	}
	return nil
}
