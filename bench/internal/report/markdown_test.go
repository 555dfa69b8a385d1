package report

import "testing"

func TestCell(t *testing.T) {
	const r Markdown = `| fault | contender | median | max |
| --- | --- | ---: | ---: |
| killed | pen, two | 71 | 90 |
| killed | pen | 23 | - |

| fault | contender | lost | refused |
| --- | --- | ---: | ---: |
| killed | pen | 5 | 7 |
`
	for column, want := range map[string]string{"median": "23", "refused": "7", "max": missing, "p95": missing} {
		if got := r.Cell(column, "killed", "pen"); got != want {
			t.Errorf("%s: got %q, want %q", column, got, want)
		}
	}
}
