package facts

// ProtectedPath is a `path` or `auth` line. Anybody may be able to read the status page, so it says only
// whether the line has exceptions.
type ProtectedPath struct {
	Path   string     `json:"path"` // "/" for the whole service
	Access PathAccess `json:"access"`
	// Condition narrows the line, as in "unless method GET", "unless client" or "if header User-Agent". It has
	// no text that a header must contain.
	Condition string `json:"condition,omitempty"`
	// HasExceptions says that the line leaves some paths open.
	HasExceptions bool `json:"has_exceptions,omitempty"`
	// Gateway is the service that `auth forward` asks.
	Gateway string `json:"gateway,omitempty"`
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
