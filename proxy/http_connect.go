package proxy

import (
	"bytes"
	"errors"
	"net/http"

	"pen/proxy/internal/http1"
	"pen/state"
)

// Some web servers answer CONNECT exactly as a forward proxy does, and would then serve requests that no
// route or rule sees. So only servers that the operator has declared forward proxies get that method.

var (
	noTunnels = &http1.Response{
		Status: http.StatusMethodNotAllowed,
		Fields: "Allow: GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS\r\n",
		Body:   "this method is not allowed\n",
	}

	errNoTunnels = errors.New("CONNECT needs http_connect, which is only for a service whose servers are forward proxies")
)

func isConnect(head []byte) bool { return bytes.HasPrefix(head, []byte(http.MethodConnect+" ")) }

// takesTunnels reports whether f's servers may get a CONNECT that has come in at entry.
func (f *frontend) takesTunnels(entry *frontend) bool {
	return f.settings.Load().HTTP.Connect == state.ConnectOn || (f == entry && f.tunnelsUnasked.Load())
}
