package checks

import (
	"testing"

	"pen/internal/config"
)

func TestCheckOfDirectReturnToANode(t *testing.T) {
	const head = "cluster c\npeers 10.0.0.11 10.0.0.12 10.0.0.13:witness\nvip 10.0.0.10/24\nlisten 80\n"
	for lines, want := range map[string]int{
		"dsr_if auto\nserver a 10.0.0.11:80\nserver b 10.0.0.12:80":  2,
		"dsr_if auto\nserver a 10.0.0.21:80\nemergency 10.0.0.11:80": 1,
		"dsr_if auto\nserver a 10.0.0.13:80":                         0,
		"server a 10.0.0.11:8080":                                    0,
	} {
		if got := warningsWith(t, head+lines+"\n", config.DirectToNode); got != want {
			t.Errorf("%s: got %d warnings, want %d", lines, got, want)
		}
	}
}
