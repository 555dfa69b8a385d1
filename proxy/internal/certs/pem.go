package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"

	"pen/internal/base/plaintext"
	"pen/proxy/internal/files"
)

// PEM files are pasted together by hand and altered by editors. pem.Decode silently skips what it
// cannot read: a CA lost that way locks its clients out, and a chain without its intermediate works
// in some browsers only.

const byteOrderMark = "\ufeff"

// readPEM reads a PEM file. It accepts any style of line ends, and removes byte order marks, including
// those between concatenated files. faults lists the unreadable blocks.
func readPEM(fsys files.Source, name string) (text []byte, faults []error, err error) {
	text, err = fsys.Read(name, maxPEM)
	if err != nil {
		return nil, nil, err
	}
	text, faults = cleanPEM(name, text)
	return text, faults, nil
}

// cleanPEM removes byte order marks from the contents of a PEM file, and converts its line ends to LF.
// faults lists the unreadable blocks.
func cleanPEM(name string, text []byte) (_ []byte, faults []error) {
	text = bytes.ReplaceAll([]byte(plaintext.Of(text)), []byte(byteOrderMark), nil) // cat leaves marks in the middle
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	return text, pemFaults(name, text)
}

var pemBegin = []byte("-----BEGIN ")

// pemFaults reports each block that pem.Decode would skip, with its line.
func pemFaults(name string, text []byte) (faults []error) {
	line, rest := 1, text
	before := byte('\n')
	for {
		at := bytes.Index(rest, pemBegin)
		if at < 0 {
			return faults
		}
		if at > 0 {
			before = rest[at-1]
		}
		line += bytes.Count(rest[:at], []byte("\n"))
		rest = rest[at:]
		end := len(rest)
		if next := bytes.Index(rest[1:], pemBegin); next >= 0 {
			end = next + 1
		}
		if what := pemFault(rest[:end], before == '\n'); what != "" {
			faults = append(faults, fmt.Errorf("%s:%d: %s", name, line, what))
		}
		line += bytes.Count(rest[:end], []byte("\n"))
		before, rest = rest[end-1], rest[end:]
	}
}

// pemFault describes what is wrong with the PEM block at the start of block, or returns "". alone says
// whether the block begins at the start of a line.
func pemFault(block []byte, alone bool) string {
	kind, _, _ := bytes.Cut(block[len(pemBegin):], []byte("-----"))
	kind = kind[:min(len(kind), 40)]
	good, _ := pem.Decode(block)
	switch {
	case !alone:
		return fmt.Sprintf("the block %q does not begin a line of its own", kind)
	case good != nil:
		return ""
	case !bytes.Contains(block, []byte("-----END ")):
		return fmt.Sprintf("the block %q has no end: the file is truncated", kind)
	}
	return fmt.Sprintf("the block %q is malformed: part of it is missing or was changed", kind)
}

// ReadLeaf returns the first certificate of a PEM file, which is the leaf of its chain.
func ReadLeaf(fsys files.Source, name string) (*x509.Certificate, error) {
	text, err := fsys.Read(name, maxPEM)
	if err != nil {
		return nil, err
	}
	if p := findParsed(text); p != nil {
		return p.pair.Leaf, nil
	}
	text, _ = cleanPEM(name, text)
	for {
		block, rest := pem.Decode(text)
		if block == nil {
			return nil, fmt.Errorf("%s: no certificate", name)
		}
		if text = rest; block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		return c, nil
	}
}
