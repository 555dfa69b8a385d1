package policy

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

// checkConnect refuses a CONNECT that the target's servers may not get.
func (q *inquiry) checkConnect() {
	if q.isAnswered() || !isConnect(q.Head) {
		return
	}
	to := &q.target
	if to.spec.HTTP.Connect != state.ConnectOn && (to.service != q.Entry || !to.tunnelsUnasked) {
		q.answer(to.service, TunnelRefused, noTunnels)
		q.Err = errNoTunnels
	}
}
