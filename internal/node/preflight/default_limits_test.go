package preflight

import (
	"testing"

	"pen/internal/config"
	"pen/state"
)

func TestANewNodeIsCheckedWithTheLimitsThatItWillRun(t *testing.T) {
	for setting, want := range map[string]int{"": 0, "conn_max auto": 0, "conn_max 500": 500} {
		var got []int
		m := Machine{
			FileLimit: func(_ *config.Local, v *state.View) error { got = append(got, v.Service("").ConnMax); return nil },
			Direct:    func(*config.Local, *state.Service) error { return nil },
			Tokens:    func(string) error { return nil },
			WebFiles:  func(*config.Local) error { return nil },
		}
		line, _, statements := planOf(t, setting)
		plan, err := config.Planner{Local: line.Local}.Plan(t.Context(), statements)
		if err != nil {
			t.Fatal(err)
		}
		m.Check(t.Context(), line)
		m.Start(plan, statements)
		if len(got) != 2 || got[0] != want || got[1] != want {
			t.Errorf("%q: --check and the start see conn_max %v, want %d", setting, got, want)
		}
	}
}
