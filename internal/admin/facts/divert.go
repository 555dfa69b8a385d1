package facts

// Divert is a `divert` line of a service.
type Divert struct {
	Condition string `json:"condition"` // such as "method PUT POST"; the text for a header is hidden
	Service   string `json:"service"`
	Status    int    `json:"status,omitempty"` // if that service answers every request itself
}
