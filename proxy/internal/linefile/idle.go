package linefile

import (
	"crypto/sha256"

	"pen/internal/base/plaintext"
	"pen/proxy/internal/apikeys"
	"pen/proxy/internal/textset"
)

// An IdleLine is valid, but matches no client. It does not keep its file from loading: the former version would
// stay in force, with each key that has been removed since.
type IdleLine struct {
	Number int
	Why    string            // with the remedy
	ID     [sha256.Size]byte // the same for lines with the same key or text
}

// idleLines returns the idle lines of a valid file.
func idleLines(kind Kind, text []byte) (all []IdleLine) {
	whyIdle := textset.WhyIdle
	switch kind {
	case Users:
		return nil
	case Keys:
		whyIdle = apikeys.WhyIdle
	}
	for number, line := range plaintext.Entries(text) {
		if entry, why := whyIdle(line); why != "" {
			all = append(all, IdleLine{Number: number, Why: why, ID: sha256.Sum256([]byte(entry))})
		}
	}
	return all
}
