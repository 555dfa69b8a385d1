package proxy

import (
	"strings"

	"pen/internal/base/plaintext"
	"pen/proxy/internal/files"
	"pen/state"
)

// HasChain reports whether a file has more than one certificate. stored, the files of a revision, may
// be nil.
func HasChain(stored *state.Files, file string) bool {
	const limit = 4 << 20
	text, err := files.From(stored).Read(file, limit)
	return err == nil && strings.Count(plaintext.Of(text), "-----BEGIN CERTIFICATE-----") > 1
}
