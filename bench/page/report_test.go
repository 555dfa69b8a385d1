package main

import "testing"

func TestCell(t *testing.T) {
	const r report = `| fault | contender | median | max |
| --- | --- | ---: | ---: |
| killed | pen, two | 71 | 90 |
| killed | pen | 23 | - |

| fault | contender | lost | refused |
| --- | --- | ---: | ---: |
| killed | pen | 5 | 7 |
`
	for column, want := range map[string]string{"median": "23", "refused": "7", "max": "", "p95": ""} {
		if got, err := r.Cell(column, "killed", "pen"); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v, want %q", column, got, err, want)
		}
	}
}
