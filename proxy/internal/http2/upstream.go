package http2

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pen/proxy/internal/http1"
)

const (
	// serverIdleTime is below the common keep-alive timeout of five seconds: a request that races
	// with the server's close cannot always be retried.
	serverIdleTime = 4 * time.Second
	flushTime      = 50 * time.Millisecond // how long part of a slow response may stay buffered
	// burstTime is how long a request counts towards its client's burst. One that takes longer, such
	// as an event stream, does not keep others from getting connections of their own.
	burstTime = 250 * time.Millisecond
)

// Dialer connects to the servers of a service.
type Dialer interface {
	// Dial returns a connection for HTTP/1.1 or gRPC, or else the response for the client. ctx
	// ends when the request no longer needs the connection.
	Dial(ctx context.Context, arrived time.Time, grpc bool) (net.Conn, *http1.Response)
	// Sending is called with each head that is about to be sent on such a connection.
	Sending(conn net.Conn, head []byte)
	// IsStale reports whether the server has closed such a connection.
	IsStale(conn net.Conn) bool
}

// Upstream holds one client's connections to the servers of one service. They are never shared with
// another client: the server may have been told the client's address for the whole connection.
type Upstream struct {
	dialer Dialer
	scheme string
	burst  chan struct{} // a token for each HTTP/1.1 request in its burstTime
	pool   atomic.Pointer[pool]
}

// pool is the connections that an Upstream has opened since its last Renew.
type pool struct{ web, grpc *http.Transport }

func (p *pool) closeIdle() {
	p.web.CloseIdleConnections()
	p.grpc.CloseIdleConnections()
}

// NewUpstream returns an Upstream that sends a burst of requests over that many HTTP/1.1
// connections, and opens more only beside slow requests: one for each stream at most. secure says
// that they use TLS. The Dialer's owner closes them when the client is gone.
func NewUpstream(d Dialer, burst int, secure bool) *Upstream {
	u := &Upstream{dialer: d, scheme: "http", burst: make(chan struct{}, burst)}
	if secure {
		u.scheme = "https"
	}
	u.Renew()
	return u
}

// Renew makes further requests use new connections. The present ones are closed as soon as their
// requests have finished.
func (u *Upstream) Renew() {
	next := &pool{web: newTransport(u.dialer, maxStreams, false), grpc: newTransport(u.dialer, 1, true)}
	if old := u.pool.Swap(next); old != nil {
		old.closeIdle()
	}
}

// joinBurst waits until a request may be sent, and returns the function to call when it has
// finished; nil if ctx has ended first.
func (u *Upstream) joinBurst(ctx context.Context) (finished func()) {
	select {
	case u.burst <- struct{}{}:
	case <-ctx.Done():
		return nil
	}
	slow := time.AfterFunc(burstTime, func() { <-u.burst })
	return func() {
		if slow.Stop() {
			<-u.burst
		}
	}
}

// requester is the request that caused a dial. The dial's own context outlives that request.
type requester struct {
	arrived time.Time

	mu      sync.Mutex      // guards the rest
	waiting context.Context // ends when the request has a connection, or has ended
	served  context.CancelFunc
}

// beginWait notes that the request, whose context is ctx, needs a connection.
func (r *requester) beginWait(ctx context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting, r.served = context.WithCancel(ctx)
}

// endWait notes that the request has a connection, which may be one that another request has freed.
func (r *requester) endWait() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.served()
}

func (r *requester) context() context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.waiting
}

type requesterKey struct{}

// refusal is an error that carries the response for the client through package http.
type refusal struct{ *http1.Response }

func (r refusal) Error() string { return http.StatusText(r.Status) }

func newTransport(d Dialer, maxConns int, grpc bool) *http.Transport {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		from := ctx.Value(requesterKey{}).(*requester)
		conn, response := d.Dial(from.context(), from.arrived, grpc)
		if response != nil {
			return nil, refusal{response}
		}
		return conn, nil
	}
	t := &http.Transport{
		DialContext: dial, DialTLSContext: dial, DisableCompression: true, MaxResponseHeaderBytes: http1.MaxHeadSize,
		MaxConnsPerHost: maxConns, MaxIdleConnsPerHost: maxConns, IdleConnTimeout: serverIdleTime,
	}
	if grpc {
		t.Protocols, t.HTTP2 = onlyHTTP2(), &http.HTTP2Config{MaxReceiveBufferPerStream: streamWindow}
	}
	return t
}

var badGateway = http1.TextResponse(http.StatusBadGateway, "the server gave no answer that can be passed on")

// forward passes a request on, with the fields of its rewritten head, and the answer back.
func (u *Upstream) forward(w http.ResponseWriter, r *http.Request, head []byte) {
	from := &requester{arrived: time.Now(), waiting: r.Context()}
	if !isGRPC(r) {
		finished := u.joinBurst(r.Context())
		if finished == nil {
			return
		}
		defer finished()
	}
	pool := u.pool.Load()
	defer func() {
		if pool != u.pool.Load() {
			pool.closeIdle()
		}
	}()
	proxy := httputil.ReverseProxy{
		Transport: pool.web, FlushInterval: flushTime, BufferPool: buffers{}, ErrorLog: silent,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL, p.Out.Header = u.urlOf(r), headerOf(head)
			p.Out.Trailer = r.Trailer // gets its values when the body ends, and a copy would not
			if isGRPC(r) {
				allowReplay(p.Out)
			}
		},
		ModifyResponse: func(*http.Response) error {
			w.Header()["Content-Type"] = nil // or package http would guess one where the server names none
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			response := badGateway
			if refused, ok := errors.AsType[refusal](err); ok {
				response = refused.Response
			}
			respond(w, response)
		},
	}
	ctx, giveUp := context.WithCancel(context.WithValue(r.Context(), requesterKey{}, from))
	defer giveUp()
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { u.dialer.Sending(info.Conn, head) }}
	if isGRPC(r) { // a gRPC error is a head that ends its stream, and must not be flushed separately
		proxy.Transport, proxy.FlushInterval = pool.grpc, 0
	} else {
		countSend, repeatable := limitSends(pool.web, giveUp), isRepeatable(r)
		if !repeatable {
			proxy.Transport = staleRetrier{pool.web, u.dialer, head}
		}
		trace.GetConn = func(string) {
			countSend()
			from.beginWait(r.Context())
		}
		trace.GotConn = func(info httptrace.GotConnInfo) {
			if from.endWait(); repeatable {
				u.dialer.Sending(info.Conn, head)
			}
		}
	}
	proxy.ServeHTTP(interimWriter{w}, r.WithContext(httptrace.WithClientTrace(ctx, trace)))
}

// interimWriter forces package http to copy the header of a 1xx response, which it does only to
// remove Content-Length. Otherwise, after a client's reset, it may still read the map while it is
// cleared for the next head, and that crashes the process.
type interimWriter struct{ http.ResponseWriter }

func (w interimWriter) WriteHeader(status int) {
	if status < http.StatusOK {
		w.Header()["Content-Length"] = nil
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w interimWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// isGRPC reports whether a request is a call of gRPC. One of gRPC-Web is not: that works over
// HTTP/1.1.
func isGRPC(r *http.Request) bool {
	rest, ok := strings.CutPrefix(r.Header.Get("Content-Type"), "application/grpc")
	return ok && (rest == "" || rest[0] == '+' || rest[0] == ';')
}

// urlOf keeps the target of a request as the client has spelled it. The host only names the pool.
func (u *Upstream) urlOf(r *http.Request) *url.URL {
	to := *r.URL
	to.Scheme, to.Host = u.scheme, "localhost:1"
	if path, _, _ := strings.Cut(r.RequestURI, "?"); !strings.HasPrefix(path, "//") { // would be taken for a host
		to.Opaque = path
	}
	return &to
}

func headerOf(head []byte) http.Header {
	h := http.Header{}
	for name, value := range http1.Fields(head) {
		h.Add(string(name), string(value))
	}
	return h
}

// buffers are those through which answers are copied.
type buffers struct{}

type buffer [32 << 10]byte

var bufferPool = sync.Pool{New: func() any { return new(buffer) }}

func (buffers) Get() []byte  { return bufferPool.Get().(*buffer)[:] }
func (buffers) Put(b []byte) { bufferPool.Put((*buffer)(b)) }
