package main

import (
	"fmt"
	"os"

	"pen/cluster"
)

// genkey prints a new cluster key. If out is an empty file, as after a shell redirection, its
// permissions are restricted first.
func genkey(out *os.File) int {
	info, err := out.Stat()
	if err == nil && info.Mode().IsRegular() && info.Size() == 0 {
		err = cluster.ProtectKey(out)
	}
	if err == nil {
		_, err = cluster.GenerateKey().WriteTo(out)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "print a key:", err)
		return failed
	}
	return ok
}
