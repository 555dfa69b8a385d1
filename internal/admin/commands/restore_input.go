package commands

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

// loadBackupFile is loadBackup for a regular file of at most backupMax bytes.
func loadBackupFile(path string) ([]byte, error) {
	info, err := os.Stat(path) // opening a pipe would wait
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", path)
	case info.Size() > backupMax:
		return nil, fmt.Errorf("%s: %d bytes exceed the limit of %d", path, info.Size(), backupMax)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return loadBackup(f, int(info.Size()))
}

// loadBackup returns the input for readBackup. size is the expected length, or 0. Of anything that does not
// begin as a backup it reads only the beginning, so that a wrong file cannot use up the memory. That is
// enough for readBackup to say what is wrong. A backup beyond backupMax is cut off, and fails its checksum.
func loadBackup(r io.Reader, size int) ([]byte, error) {
	in := bufio.NewReaderSize(io.LimitReader(r, backupMax), headMax)
	head, err := in.Peek(headMax)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if !bytes.HasPrefix(head, []byte(backupMagic)) {
		return head, nil
	}
	all := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	_, err = all.ReadFrom(in)
	return all.Bytes(), err
}
