package main

import (
	"bytes"
	"fmt"
	"os"

	"pen/internal/config/importer"
)

// importFiles translates haproxy and keepalived files. The exit status is failed if something could
// not be translated, and misuse if no file was produced.
func importFiles(names []string) int {
	var file bytes.Buffer
	notes, err := importer.Import(&file, names...)
	if err == nil {
		_, err = file.WriteTo(os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "import:", err)
		return misuse
	}
	if _, err := notes.WriteTo(os.Stderr); err != nil || !notes.Complete() {
		return failed
	}
	return ok
}
