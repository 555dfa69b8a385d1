package control

import (
	"bytes"
	"slices"
	"strings"
)

// Refusal begins every error reply that the original does not have.
const Refusal = "error: "

// WayOut begins the last line of a refusal that the operator may override. The command for that follows.
const WayOut = "nothing was changed; if you mean it, run: "

// MayBeApplied reports whether an error reply says that its change has been made nevertheless, or may have been.
func MayBeApplied(reply []byte) bool {
	return bytes.Contains(reply, []byte("the change may have been applied")) || bytes.Contains(reply, []byte("the change was applied"))
}

// Refused reports whether a reply says that the command was not carried out: by
// one of the original's texts, or by a line that begins with "error: ". Many
// commands of the original answer nothing at all, also when they fail.
//
// The first and the last line count; the rest of a long reply may be left out.
func Refused(reply []byte) bool {
	reply = bytes.TrimSuffix(reply, []byte("\n"))
	first, _, _ := bytes.Cut(reply, []byte("\n"))
	last := reply[bytes.LastIndexByte(reply, '\n')+1:]
	return isRefusalLine(string(first)) || strings.HasPrefix(string(last), Refusal)
}

// isRefusalLine reports whether a line of a reply says that the command was refused.
func isRefusalLine(line string) bool {
	for _, known := range []struct{ prefix, suffix string }{
		{Refusal, ""},
		{"do_cmd: ignoring ", ""},
		{"Exit is not enabled; ", ""},
		{"Connection ", " out of range"},
		{"Unable to create webstats", ""},
		{"unable to set source address to ", ""},
	} {
		if strings.HasPrefix(line, known.prefix) && strings.HasSuffix(line, known.suffix) {
			return true
		}
	}
	return false
}

// RefusalDetector is a Writer that detects a refusal in a streamed reply. It keeps only the first
// and the last KiB.
type RefusalDetector struct{ head, tail []byte }

const refusalWindow = 1024

// Write never fails.
func (r *RefusalDetector) Write(b []byte) (int, error) {
	n := min(len(b), refusalWindow-len(r.head))
	r.head = append(r.head, b[:n]...)
	r.tail = append(r.tail, b[max(n, len(b)-refusalWindow):]...)
	r.tail = r.tail[max(0, len(r.tail)-refusalWindow):]
	return len(b), nil
}

// MayBeApplied is the function of that name for the beginning and the end of the reply.
func (r *RefusalDetector) MayBeApplied() bool { return MayBeApplied(slices.Concat(r.head, r.tail)) }

// Refused reports whether the whole reply is a refusal, as the function of that name would.
func (r *RefusalDetector) Refused() bool {
	if len(r.tail) < refusalWindow {
		return Refused(append(bytes.Clone(r.head), r.tail...))
	}
	// The tail begins anywhere, perhaps within a line.
	_, tail, _ := bytes.Cut(r.tail, []byte("\n"))
	return Refused(r.head) || Refused(append([]byte("\n"), tail...))
}
