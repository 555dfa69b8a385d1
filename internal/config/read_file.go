package config

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pen/internal/base/plaintext"
	"pen/state"
)

// ParseFile parses a configuration file and its includes strictly. All must be regular files, so
// that reading never blocks. The error is of type Errors and lists every mistake; the valid
// statements are returned with it, for further checks.
func ParseFile(path string) ([]Statement, error) { return ParsePermitted(path, nil) }

// ParsePermitted is ParseFile, but opens no file for which permit returns an error.
func ParsePermitted(path string, permit func(path string) error) ([]Statement, error) {
	f := fileParser{parser: newParser(InFile), permit: permit}
	f.open(path, Pos{File: path})
	return f.statements, f.errs.orNil()
}

// StartFile is the configuration file as read at start.
type StartFile struct {
	Statements []Statement
	Stream     bool // came from a pipe or a terminal, and can not be read again
	Missing    bool // there is no such file, which is an error as well
	// Warnings are probable mistakes. They do not prevent a start.
	Warnings Errors
}

// ParseStart is ParseFile for the configuration file named at start. This file may also be a pipe or a
// character device, such as /dev/stdin, which is read to its end, for half a minute at most. The files
// that it includes must be regular files.
func ParseStart(path string) (StartFile, error) {
	f := fileParser{parser: newParser(InFile)}
	f.warningsOnly = true
	var start StartFile
	f.openStart(path, &start)
	start.Statements = f.statements
	start.Warnings = f.warnings
	return start, f.errs.orNil()
}

// ParseReader is ParseFile for a text that is open already. Files that
// it includes are looked for in the working directory, then beside name.
func ParseReader(name string, text io.Reader) ([]Statement, error) {
	f := fileParser{parser: newParser(InFile)}
	f.read(name, text)
	return f.statements, f.errs.orNil()
}

// fileParser follows includes.
type fileParser struct {
	*parser
	including []string // files that are being read, outermost first
	bytes     int64    // bytes read so far from all files
	files     int      // number of files included so far
	stopped   bool     // a limit was reached: stop reading
	stream    bool     // the outermost file is a pipe or a terminal
	defaults  serviceDefaults
	permit    func(path string) error // nil: every file may be opened
	revision  *collector              // nil: files are read from this machine's disk

	lists      map[state.List]listReading
	restricted map[string]map[string]bool // see countRestrictions
	continued  []string                   // the lines so far of a statement that is not complete
}

// open parses a regular file. Errors in opening it are reported at from.
func (f *fileParser) open(path string, from Pos) {
	if f.revision != nil {
		f.openStored(path, from)
		return
	}
	if f.permit != nil {
		if err := f.permit(path); err != nil {
			f.addError(readError(err, from))
			return
		}
	}
	file, mode, err := openFile(path)
	if err == nil {
		defer file.Close()
		if !mode.IsRegular() {
			err = &os.PathError{Op: "read", Path: path, Err: fmt.Errorf("is %s, expected a regular file", kindOf(mode))}
		}
	}
	if err != nil {
		f.addError(readError(err, from))
		return
	}
	f.read(path, file)
}

// streamTimeout is the time limit for reading a pipe or a terminal.
const streamTimeout = 30 * time.Second

// openStart parses the file named at start and sets start.Stream and start.Missing.
func (f *fileParser) openStart(path string, start *StartFile) {
	from := Pos{File: path}
	file, mode, err := openFile(path)
	if err != nil {
		start.Missing = errors.Is(err, fs.ErrNotExist)
		f.addError(readError(err, from))
		return
	}
	defer file.Close()
	switch {
	case mode.IsRegular():
	case mode&(fs.ModeNamedPipe|fs.ModeCharDevice) == 0:
		err := &os.PathError{Op: "read", Path: path, Err: fmt.Errorf("is %s, expected a file or a pipe", kindOf(mode))}
		f.addError(readError(err, from))
		return
	default:
		start.Stream = true
		f.stream = true
		_ = file.SetReadDeadline(time.Now().Add(streamTimeout)) // not every device supports deadlines
	}
	f.read(path, file)
	if mode&fs.ModeNamedPipe != 0 && f.bytes == 0 && len(f.errs) == 0 {
		// A pipe that nobody has opened for writing ends at once.
		err := &os.PathError{Op: "read", Path: path, Err: errors.New("is a pipe without a writer")}
		f.addError(readError(err, from))
	}
}

// openFile opens a file without blocking and returns its mode.
func openFile(path string) (*os.File, fs.FileMode, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|openFlags, 0)
	if err != nil {
		return nil, 0, err
	}
	info, err := file.Stat()
	if err != nil {
		file.Close()
		return nil, 0, err
	}
	return file, info.Mode(), nil
}

// kindOf describes the type of a file that is not regular.
func kindOf(m fs.FileMode) string {
	switch {
	case m.IsDir():
		return "a directory"
	case m&fs.ModeNamedPipe != 0:
		return "a pipe"
	case m&fs.ModeSocket != 0:
		return "a socket"
	}
	return "a device"
}

// readError converts an error from opening or reading a file to an *Error at from. It omits the name of
// the system call, and also the path if the position already shows it.
func readError(err error, from Pos) *Error {
	e := &Error{Pos: from, What: err.Error(), Err: err}
	if p, ok := errors.AsType[*os.PathError](err); ok {
		e.What = "read " + p.Path + ": " + p.Err.Error()
		if from.File == p.Path && from.Line == 0 {
			e.What = p.Err.Error()
		}
		if errors.Is(err, fs.ErrPermission) {
			e.What += ": the user that pen runs as has to read it: chmod 0644 " + p.Path
		}
	}
	return e
}

func (f *fileParser) read(name string, text io.Reader) {
	dir, written := f.dir, f.generated
	f.including, f.dir = append(f.including, f.identity(name)), f.baseDir(name)
	defer func() {
		f.including = f.including[:len(f.including)-1]
		f.dir = dir
		f.generated = written
	}()

	lines := bufio.NewReaderSize(plaintext.Reader(text), MaxLine+2)
	for number := 1; !f.stopped; number++ {
		f.pos = Pos{File: name, Line: number}
		line, err := f.next(lines)
		if err != nil && !errors.Is(err, io.EOF) {
			f.stop(0, err.Error())
			return
		}
		line = strings.TrimRight(strings.TrimSuffix(line, "\n"), "\r")
		if i := strings.IndexByte(line, 0); i >= 0 { // usually the whole file is zeros, after a crash
			f.fail(i+1, "a zero byte", "text", "")
			return
		}
		if number == 1 {
			f.generated = strings.HasPrefix(line, generated)
		}
		if f.checkCR(line) {
			f.parseLine(f.join(line, err != nil), name)
		}
		if err != nil {
			break
		}
	}
	if len(f.including) == 1 {
		f.statements = append(f.statements, f.defaults.unused()...)
	}
}

// baseDir returns the base directory for the relative paths of a file; "" for a stream.
func (f *fileParser) baseDir(name string) string {
	if f.stream && len(f.including) == 0 {
		return ""
	}
	return filepath.Dir(name)
}

// next reads a line. One that is too long is a mistake, and is skipped.
func (f *fileParser) next(lines *bufio.Reader) (string, error) {
	line, err := lines.ReadSlice('\n')
	f.bytes += int64(len(line))
	text := string(line)
	if long := strings.TrimRight(text, "\r\n"); errors.Is(err, bufio.ErrBufferFull) || len(long) > MaxLine {
		f.fail(MaxLine+1, "line too long", fmt.Sprintf("at most %d bytes", MaxLine), "")
		text = ""
	}
	for errors.Is(err, bufio.ErrBufferFull) {
		line, err = lines.ReadSlice('\n')
		f.bytes += int64(len(line))
		if f.bytes > MaxFile {
			break
		}
	}
	if f.bytes > MaxFile {
		return "", fmt.Errorf("more than %d bytes of configuration", int64(MaxFile))
	}
	return text, err
}

// checkCR checks for a CR inside a line. A lone CR does not end a line, so in a comment it hides
// what follows. It reports whether the line can be parsed.
func (f *fileParser) checkCR(line string) bool {
	start, rest, found := strings.Cut(line, "\r")
	if !found {
		return true
	}
	const what, want = "a carriage return (CR) without a line feed", "LF or CR LF"
	words := fields(start, " \t")
	if len(withoutComment(words)) == len(words) {
		f.fail(len(start)+1, what, want, "")
		return false
	}
	for part := range strings.SplitSeq(rest, "\r") {
		if hidden := fileWords(part); len(hidden) > 0 {
			f.addWarning(len(start)+1, fmt.Sprintf("%s: %q is part of the comment", what, strings.TrimSpace(part)), want, "")
			break
		}
	}
	return true
}

// stop records an error and ends parsing: an exceeded limit would otherwise be reported again for
// every remaining file.
func (f *fileParser) stop(column int, what string) {
	f.fail(column, what, "", "")
	f.stopped = true
}

// parseLine reads a line and follows it if it includes a file.
func (f *fileParser) parseLine(line, name string) {
	before, errs, warnings := len(f.statements), len(f.errs), len(f.warnings)
	f.line(line)
	for _, e := range slices.Concat(f.errs[errs:], f.warnings[warnings:]) {
		e.line = lineWithSecrets(line)
	}
	if len(f.statements) == before {
		return
	}
	if s := &f.statements[before]; f.revision != nil {
		if err := f.revision.adopt(s); err != nil {
			f.addError(&Error{Pos: s.Pos, What: err.Error(), Err: err})
		}
	}
	s := f.statements[before]
	switch {
	case s.Keyword.Name == "include":
		f.statements = f.statements[:before]
		f.include(s, name)
	case s.Keyword.Name == "defaults":
		f.statements = append(f.statements[:before], f.defaults.unused()...)
		f.defaults.begin(s)
	case s.Keyword.Name == editionKeyword.Name: // it may stand anywhere
	case s.Keyword.Name == "service" && !s.No:
		f.statements = append(f.statements, f.defaults.beginService(s.Service)...)
	case f.defaults.open:
		f.statements = f.statements[:before]
		if err := f.defaults.add(&s); err != nil {
			f.addError(err)
		}
	case s.Keyword.Name == "acl":
		f.countEntry()
	case s.Keyword.PerService:
		f.defaults.mention(s.Service)
	}
	f.countRestrictions(before)
	if len(f.statements) > maxStatements && !f.stopped {
		f.stop(0, fmt.Sprintf("more than %d settings, not counting the entries of access lists", maxStatements))
	}
}

// countRestrictions counts the subjects of each service's `path` and `auth` lines, from the statement at index
// first. It stops the parser at the first line that the state would refuse, since each further one costs time.
func (f *fileParser) countRestrictions(first int) {
	for i := first; i < len(f.statements) && !f.stopped; i++ {
		switch s := &f.statements[i]; {
		case s.No: // counting too few is harmless
			if s.IsRestriction() || s.Keyword.Name == "service" {
				clear(f.restricted)
			}
		case s.IsRestriction():
			if f.restricted == nil {
				f.restricted = map[string]map[string]bool{}
			}
			if f.restricted[s.Service] == nil {
				f.restricted[s.Service] = map[string]bool{}
			}
			f.restricted[s.Service][s.Subject()] = true
			if len(f.restricted[s.Service]) > state.MaxRestrictions {
				what := fmt.Sprintf("at most %d path and auth lines are allowed", state.MaxRestrictions)
				f.addError(&Error{Pos: s.Pos, What: InService(s.Service, what)})
				f.statements = f.statements[:i]
				f.stopped = true
			}
		}
	}
}
