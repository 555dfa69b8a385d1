package commands

import (
	"fmt"

	"pen/cluster"
	"pen/internal/admin/facts"
)

// moveSource is what reportedMoves needs of a cluster.Node.
type moveSource interface {
	Moves() (_ []cluster.Move, everHeld bool)
	LeaderChanges() []cluster.LeaderChange
}

// reportedMoves returns the moves of the addresses, oldest first. A cluster without a holder has none,
// and reports its changes of leader instead. A witness need not have a `vip` in its own file.
func reportedMoves(n moveSource, hasHolder bool) []cluster.Move {
	all, everHeld := n.Moves()
	if everHeld || hasHolder {
		return all
	}
	for _, c := range n.LeaderChanges() {
		all = append(all, cluster.Move{From: c.From, To: c.To, At: c.At, Term: c.Term, Reason: c.Reason})
	}
	return all
}

// lastMove returns the latest move, or nil if this node knows of none.
func (s *clusterStatus) lastMove() *facts.Move {
	if len(s.moves) == 0 {
		return nil
	}
	return new(s.moveFacts(s.moves[len(s.moves)-1]))
}

func (s *clusterStatus) moveFacts(m cluster.Move) facts.Move {
	return facts.Move{
		From:  s.formerName(m.From),
		To:    s.formerName(m.To),
		At:    m.At,
		Term:  m.Term,
		Why:   m.Reason,
		Cause: m.Cause,
	}
}

func (s *clusterStatus) moveEvents() (all []facts.Event) {
	for _, move := range s.moves {
		m := s.moveFacts(move)
		all = append(all, facts.Event{
			Time:  m.At,
			Kind:  facts.EventMove,
			To:    m.To,
			Why:   m.Reason(),
			Cause: m.Cause,
			Text:  fmt.Sprintf("from %s to %s: %s", m.From, m.To, m.Explanation()),
		})
	}
	return all
}
