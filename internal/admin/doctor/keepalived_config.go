package doctor

import (
	"fmt"
	"io"
	"net/netip"
	"os"
	"path"
	"regexp"
	"strings"
	"syscall"

	"pen/internal/base/plaintext"
)

const defaultKeepalivedFile = "/etc/keepalived/keepalived.conf"

// Any user can give a process the name keepalived, and so choose what is read.
const (
	maxKeepalivedFiles = 256     // and directories
	maxKeepalivedBytes = 1 << 20 // of all files
)

var (
	keepalivedFileOption = regexp.MustCompile(`\x00(?:-[a-zA-Z]*?f\x00?|--use-file[=\x00])([^\x00]+)`)
	keepalivedComment    = regexp.MustCompile(`(^|\s)[#!].*`)
	keepalivedInclude    = regexp.MustCompile(`^\s*(?:@\S+\s+)?include[rmwba]?\s+"?([^"\s]+)`)
	keepalivedVariable   = regexp.MustCompile(`^\s*(@\S+\s+)?(\$\w+=|~SEQ|~LST)|\$\{?_`)
	addressLike          = regexp.MustCompile(`[0-9a-fA-F:.]+`)
)

// keepalivedFile returns the configuration file of a keepalived with that /proc/PID/cmdline.
func keepalivedFile(cmdline string) string {
	if m := keepalivedFileOption.FindStringSubmatch(cmdline); m != nil {
		return m[1]
	}
	return defaultKeepalivedFile
}

// A keepalivedConfig is what keepalived's files say about addresses. Every mention counts, whatever
// the block or condition around it: a false alarm costs less than a second holder.
type keepalivedConfig struct {
	root         string // the directory that is / to keepalived
	addrs        []netip.Addr
	hasVRRP      bool
	files, bytes int64 // read so far
}

// read adds a file with its includes. After an error, addrs may be incomplete.
func (c *keepalivedConfig) read(file string) error {
	text, err := c.text(file)
	if err != nil {
		return err
	}
	for line := range strings.Lines(text) {
		line = keepalivedComment.ReplaceAllString(line, "")
		if keepalivedVariable.MatchString(line) {
			return fmt.Errorf("%s uses variables", file)
		}
		if m := keepalivedInclude.FindStringSubmatch(line); m != nil {
			if err := c.include(path.Dir(file), m[1]); err != nil {
				return err
			}
		}
		c.hasVRRP = c.hasVRRP || strings.Contains(line, "vrrp_instance")
		for _, word := range addressLike.FindAllString(line, -1) {
			if a, err := netip.ParseAddr(word); err == nil {
				c.addrs = append(c.addrs, a)
			}
		}
	}
	return nil
}

// include reads the files that match a pattern. filepath.Glob would take a directory that it cannot
// read for an empty one.
func (c *keepalivedConfig) include(dir, pattern string) error {
	if !path.IsAbs(pattern) {
		pattern = path.Join(dir, pattern)
	}
	if !strings.ContainsAny(pattern, "*?[") || strings.Contains(pattern, "{") {
		return c.read(pattern) // braces are not expanded, so they fail there
	}
	dir, pattern = path.Split(pattern)
	if err := c.count(0); err != nil {
		return err
	}
	entries, err := os.ReadDir(c.root + dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		matches, err := path.Match(strings.ReplaceAll(pattern, "[!", "[^"), e.Name())
		if matches && !e.IsDir() {
			err = c.read(dir + e.Name())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// text returns a file's content. It opens nothing that could block or never end.
func (c *keepalivedConfig) text(file string) (string, error) {
	if !path.IsAbs(file) {
		return "", fmt.Errorf("%s is a relative path", file)
	}
	info, err := os.Stat(c.root + file)
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() {
		return "", fmt.Errorf("%s is no regular file", file)
	}
	if err := c.count(info.Size()); err != nil {
		return "", err
	}
	f, err := os.OpenFile(c.root+file, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may be a pipe by now
	if err != nil {
		return "", err
	}
	defer f.Close()
	b, err := io.ReadAll(io.NewSectionReader(f, 0, info.Size()))
	return plaintext.Of(b), err
}

// count accounts for one more file or directory.
func (c *keepalivedConfig) count(size int64) error {
	if c.files == maxKeepalivedFiles || size > maxKeepalivedBytes-c.bytes {
		return fmt.Errorf("its configuration exceeds %d files or %d bytes", maxKeepalivedFiles, maxKeepalivedBytes)
	}
	c.files, c.bytes = c.files+1, c.bytes+size
	return nil
}
