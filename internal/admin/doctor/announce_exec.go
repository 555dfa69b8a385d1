package doctor

import "pen/internal/admin/facts"

// announceFails finds that the last run of the program of `announce exec` has failed.
func announceFails(m *machine) (all []facts.Problem, err error) {
	if m.announceErrors == nil {
		return nil, nil
	}
	for _, err := range m.announceErrors() {
		all = append(all, facts.Problem{
			Text: "announce exec: " + err.Error(),
			Why:  "the provider may not move the address to this node",
			Fix:  "check the program's credentials and its way to the provider's API; run " + m.local.Announce.Program + " check ADDRESS 0 as pen's user",
		})
	}
	return all, nil
}
