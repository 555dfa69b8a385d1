package proxy

const (
	// turnBudget is the number of bytes after which one direction of a connection lets other
	// connections have their turn, at the latest; see fairness.budget.
	turnBudget = 512 << 10

	smallMessage = 8 << 10 // a read of fewer bytes is no part of a bulk transfer
	// After a small read, bulk transfers are limited for this many turns of the loop: enough for a
	// request and its response.
	shortTurns = 4
)

// fairness shortens the turns of bulk transfers while their loop also relays small messages, which
// wait for those turns. At other times, long turns save CPU time.
type fairness struct {
	short int // remaining turns of the loop in which bulk transfers get a smaller byte budget
}

func (f *fairness) noteRead(n int) {
	if n < smallMessage {
		f.short = shortTurns
	}
}

func (f *fairness) nextTurn() { f.short = max(f.short-1, 0) }

// budget returns how many bytes one direction of a connection may relay in this turn.
func (f *fairness) budget() int {
	if f.short > 0 {
		return bufferSize
	}
	return turnBudget
}
