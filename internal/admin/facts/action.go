package facts

// Action is an operation that a token holder may request. Its JSON names are stable.
type Action struct {
	Do      string `json:"do"` // ready, drain, leave, maint, out: to a server; transfer: the virtual addresses
	Service string `json:"service,omitempty"`
	Server  *int   `json:"server,omitempty"`  // its number; a pointer, since 0 is a server
	Seconds int    `json:"seconds,omitempty"` // out: for how long
	Node    string `json:"node,omitempty"`    // transfer: the target; empty: the best node

	// Basis is that of a Preview. If it is set, the action is refused when it has changed since.
	Basis string `json:"basis,omitempty"`
}

// Preview says what an Action will do.
type Preview struct {
	Text  string
	Basis string // a digest of the action's object and of the warnings in Text
}
