package facts

// ProtectedPath is a `path` or `auth` line. Anybody may be able to read the status page, so it has
// neither the line's exceptions nor the name of its file, list or gateway.
type ProtectedPath struct {
	Path   string     `json:"path"` // "/" for the whole service
	Access PathAccess `json:"access"`
	// Condition narrows the line, as in "unless method GET", "unless client" or "if header User-Agent". It has
	// no text that a header must contain.
	Condition string `json:"condition,omitempty"`
}

// PathAccess says who may request a protected path.
type PathAccess string

// The kinds of access.
const (
	PathClosed        PathAccess = "closed"
	PathListedClients PathAccess = "listed_clients"
	PathKey           PathAccess = "key"
	PathSignIn        PathAccess = "sign_in"
)
