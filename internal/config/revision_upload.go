package config

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
)

// ReadUpload reads a file of shared settings, and all that it names, from this machine.
func ReadUpload(file string) (Upload, error) {
	c := &collector{from: directory(filepath.Dir(file)), mayLack: []string{"ssl_certificate", "ssl_key", "path", "auth"}}
	_, err := c.parse(filepath.Base(file))
	maps.Copy(c.Data, c.Texts)
	return Upload{Main: c.Main, Files: c.Data, Absent: c.absent}, err
}

// A directory is the FileSource of this machine, with the main text in it.
type directory string

func (d directory) path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(string(d), name)
}

func (d directory) Read(name string, _ bool) ([]byte, error) {
	file, mode, err := openFile(d.path(name))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if mode.IsDir() {
		return nil, fmt.Errorf("read %s: is a directory, with nothing that can be stored; if it is for ssl_certificate, remove it to keep the cluster's certificates", file.Name())
	}
	if !mode.IsRegular() {
		return nil, fmt.Errorf("read %s: is %s, with nothing that can be stored", file.Name(), kindOf(mode))
	}
	return io.ReadAll(io.LimitReader(file, MaxRevisionBytes+1))
}

func (d directory) List(dir string) (names []string, _ error) {
	entries, err := os.ReadDir(d.path(dir))
	for _, e := range entries {
		if info, err := os.Stat(filepath.Join(d.path(dir), e.Name())); err != nil || !info.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, err
}
