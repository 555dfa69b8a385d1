package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// printSlowest lists the n slowest top-level tests, each with the name of its file of events. Go
// does not count parallel subtests for their parent, so a test takes at least as long as its slowest.
func printSlowest(out io.Writer, n int, files []string) error {
	seconds := map[string]float64{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		for line := range bytes.Lines(text) {
			var e event
			if err := json.Unmarshal(line, &e); err != nil {
				return fmt.Errorf("read %s: %w", file, err)
			}
			if top, _, _ := strings.Cut(e.Test, "/"); top != "" && e.Elapsed > 0 {
				name := fmt.Sprintf("%-12s %s %s", strings.TrimSuffix(filepath.Base(file), ".json"), e.Package, top)
				seconds[name] = max(seconds[name], e.Elapsed)
			}
		}
	}
	names := slices.SortedFunc(maps.Keys(seconds), func(a, b string) int {
		return cmp.Or(cmp.Compare(seconds[b], seconds[a]), cmp.Compare(a, b))
	})
	for _, name := range names[:min(n, len(names))] {
		fmt.Fprintf(out, "%6.1f s  %s\n", seconds[name], name)
	}
	return nil
}
