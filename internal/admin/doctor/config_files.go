package doctor

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// FileFindings are the edits on this machine that nobody has applied.
type FileFindings struct {
	Unapplied []string // files of the revision that were changed on this machine
	Main      string   // the file that applies them
}

// readTimeout is how long a report waits for the files.
const readTimeout = 2 * time.Second

// addFileFindings adds what ExamineFiles finds.
func (d *Doctor) addFileFindings(r *Report) {
	if d.ExamineFiles == nil {
		return
	}
	r.Checks++
	var found FileFindings
	select {
	case read := <-d.reading.DoChan("", func() (any, error) { return d.ExamineFiles(), nil }): // a stalled disk holds one goroutine
		found = read.Val.(FileFindings)
	case <-time.After(readTimeout):
		r.add(d.nodeName(), "configuration", nil, errors.New("reading it takes too long"))
	}
	if len(found.Unapplied) > 0 {
		r.note(d.nodeName(), fmt.Sprintf("changes in %s are not in force, and a restart does not read them: run `penctl apply %s`",
			strings.Join(found.Unapplied, ", "), found.Main))
	}
}
