//go:build !unix

package config

import "os"

func keepOwner(*os.File, os.FileInfo) {}

func foreignLink(string, os.FileInfo) bool { return false }

func syncDir(string) error { return nil }
