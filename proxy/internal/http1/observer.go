package http1

// Observer is told of the requests and responses of an Exchange. Responses come in the order of the
// requests. If the Exchange cannot find the end of a response, that response gets no ResponseEnded, and
// later responses get no calls at all.
type Observer interface {
	// RequestBegun is called for each request that begins, with its head before any rewriting. That
	// includes a request of pen's own, from BeginOwn.
	RequestBegun(head []byte)
	// ResponseBegun is called after the head of the final response to the oldest request.
	ResponseBegun(status int)
	// ResponseEnded is called after the last byte of the final response, or at a protocol switch.
	ResponseEnded()
}

// Observe makes o the observer of x. Call it after Init.
func (x *Exchange) Observe(o Observer) { x.responses.observer = o }

// RequestBodyBytes returns how many bytes of request bodies were passed on since Restart, without chunk
// framing.
func (x *Exchange) RequestBodyBytes() int64 { return x.requests.passed }

// ResponseBodyBytes returns the size so far of the latest response's body as the client gets it, without
// chunk framing.
func (x *Exchange) ResponseBodyBytes() int64 { return x.responses.passed }

// IsHTTP10 reports whether the request's version is HTTP/1.0.
func (r Request) IsHTTP10() bool { return r.http10 }

// unobserved is the Observer of an Exchange that has none.
type unobserved struct{}

func (unobserved) RequestBegun([]byte) {}
func (unobserved) ResponseBegun(int)   {}
func (unobserved) ResponseEnded()      {}

func (p *ResponseParser) observed() Observer {
	if p.observer == nil {
		return unobserved{}
	}
	return p.observer
}
