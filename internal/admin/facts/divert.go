package facts

// Divert is a `divert` line of a service.
type Divert struct {
	Condition string `json:"condition"` // as the line has it, such as "method PUT POST"
	Service   string `json:"service"`
	Status    int    `json:"status,omitempty"` // if that service answers every request itself
}
