package state

import "fmt"

// Backup says whether a server gets new clients only while no regular server is available.
type Backup uint8

// The modes.
const (
	BackupOff    Backup = iota // a regular server
	BackupOn                   // its clients leave when a regular server is back
	BackupSticky               // its clients stay
)

// BackupModes are their names, in the order of the numbers.
var BackupModes = []string{"off", "on", "sticky"}

func (b Backup) String() string {
	if int(b) < len(BackupModes) {
		return BackupModes[b]
	}
	return fmt.Sprintf("mode %d", uint8(b))
}
