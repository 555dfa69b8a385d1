package preflight

import "testing"

func TestJudge(t *testing.T) {
	passes := func(c Candidacy) NodeVerdict { return NodeVerdict{Candidacy: c} }
	fails := func(c Candidacy) NodeVerdict { return NodeVerdict{Candidacy: c, Fails: "no file"} }
	lacks := NodeVerdict{Candidacy: Eligible, Lacks: "no page"}
	slow, dead := NodeVerdict{Candidacy: Eligible, Unchecked: "slow"}, NodeVerdict{Unchecked: "dead"}
	for name, tt := range map[string]struct {
		all               []NodeVerdict
		warnings          int
		refused, strictly bool
	}{
		"all pass":                        {[]NodeVerdict{passes(Eligible), passes(Eligible)}, 0, false, false},
		"one passes":                      {[]NodeVerdict{passes(Eligible), fails(Eligible), fails(Eligible)}, 2, false, true},
		"only a drained node passes":      {[]NodeVerdict{passes(Drained), fails(Eligible), dead}, 0, true, true},
		"only an ineligible node passes":  {[]NodeVerdict{passes(Ineligible), fails(Eligible)}, 0, true, true},
		"the change repairs one of two":   {[]NodeVerdict{passes(Ineligible), fails(Ineligible)}, 1, false, true},
		"a slow node may be able to":      {[]NodeVerdict{fails(Eligible), slow}, 2, false, true},
		"nobody answers":                  {[]NodeVerdict{dead, slow}, 2, false, false},
		"all would serve without a page ": {[]NodeVerdict{lacks, lacks}, 2, false, true},
	} {
		warnings, err := Judge(tt.all, false)
		_, strict := Judge(tt.all, true)
		if len(warnings) != tt.warnings || (err != nil) != tt.refused || (strict != nil) != tt.strictly {
			t.Errorf("%s: got %q, %v, and strictly %v", name, warnings, err, strict)
		}
	}
}
