package commands

import (
	"fmt"
	"slices"

	"pen/internal/admin/facts"
)

// maxProblems is how many problems are listed, the worst first.
const maxProblems = 20

// problems lists what is wrong, the worst first. What an operator has asked for is no problem,
// unless it leaves clients unserved.
func problems(n *facts.Node, c *clusterStatus) []facts.Problem {
	severe, other := []facts.Problem{}, []facts.Problem{}
	if c != nil {
		severe, other = c.problems()
	}
	for i := range n.Services {
		s := &n.Services[i]
		switch {
		case s.Usable == 0 && !s.Serverless || s.State == "refusing":
			text := s.Text
			if at := slices.IndexFunc(s.Servers, isBroken); at >= 0 {
				text += fmt.Sprintf("; server %s %s", s.Servers[at].Label(), s.Servers[at].Text)
			}
			severe = append(severe, facts.Problem{Severe: s.Text != emergencyAlone, Service: s.Name, Text: text})
			continue // one reason is enough; the list of servers shows the others
		case s.State == "full":
			text := s.Text
			if s.Waiting > 0 {
				text += fmt.Sprintf(", and %d clients wait", s.Waiting)
			}
			severe = append(severe, facts.Problem{Severe: true, Service: s.Name, Text: text})
		}
		for j := range s.Servers {
			if v := &s.Servers[j]; isBroken(*v) {
				other = append(other, facts.Problem{Service: s.Name, Text: fmt.Sprintf("server %s %s", v.Label(), v.Text)})
			}
		}
	}
	all := append(severe, other...)
	if more := len(all) - maxProblems; more > 0 {
		all = append(all[:maxProblems], facts.Problem{Text: fmt.Sprintf("and %d more", more)})
	}
	return all
}

// isBroken reports whether a server is out of use by failure rather than by an operator's choice.
func isBroken(s facts.Server) bool {
	return s.Condition.State == "failed" || s.Condition.State == "silent" || s.Condition.Host != ""
}

// problems lists the problems of the cluster.
func (s *clusterStatus) problems() (severe, other []facts.Problem) {
	severe, other = []facts.Problem{}, []facts.Problem{}
	if !s.Quorum || s.NotMemberReason != "" || s.Voters == 0 {
		severe = append(severe, facts.Problem{Severe: true, Text: s.quorum()})
	} else if s.Holder == "" && s.Address != nil {
		severe = append(severe, facts.Problem{Severe: true, Text: "nobody is known to hold the address"})
	}
	for i := range s.Members {
		m := &s.Members[i]
		switch {
		case !m.Alive || m.Role == "absent":
			other = append(other, facts.Problem{Text: fmt.Sprintf("node %s is %s", s.nameOf(m), s.stateOf(m))})
		case !m.Eligible && m.Role != "witness" && s.Address != nil:
			other = append(other, facts.Problem{Text: fmt.Sprintf("node %s can not hold the address: %s", s.nameOf(m), eligibleText(m))})
		}
		if s.fileOf(m) == "DIFFERS" {
			other = append(other, facts.Problem{Text: fmt.Sprintf("node %s has another configuration file", s.nameOf(m))})
		}
	}
	for _, line := range s.warnings() {
		other = append(other, facts.Problem{Text: line})
	}
	return severe, other
}
