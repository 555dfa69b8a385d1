// Package yield lets the data plane have the processor while the state is worked on.
package yield

// IfLong rests between two parts of the work on a command that is so many bytes
// long. There is a handful of them on the way from a proposal to the disk.
func IfLong(size int) {
	if size >= 4<<10 {
		CPU()
	}
}
