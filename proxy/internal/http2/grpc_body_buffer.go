package http2

import (
	"errors"
	"io"
	"net/http"
	"sync"
)

// maxReplay is how much of a request body may have been sent for it still to be retried.
const maxReplay = 64 << 10

var errNoReplay = errors.New("too much of the body is sent")

// allowReplay lets package http retry a request that the server has not started to process. gRPC
// servers recycle connections with GOAWAY and rely on retries of the calls that race with it.
func allowReplay(r *http.Request) {
	if r.Body == nil || len(r.Trailer) > 0 { // trailers would be written while the retry reads them
		return
	}
	body := &replayBody{src: r.Body}
	r.Body, _ = body.rewind()
	r.GetBody = body.rewind
}

// replayBody keeps the beginning of a body.
type replayBody struct {
	src io.Reader

	mu      sync.Mutex // guards the rest
	reader  *replayReader
	kept    []byte
	dropped bool          // kept is not the beginning any more
	err     error         // comes after kept
	reading chan struct{} // closed when the read under way is over; nil: there is none
}

// rewind returns a reader for the body from its start, and invalidates the previous reader.
func (b *replayBody) rewind() (io.ReadCloser, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.dropped {
		return nil, errNoReplay
	}
	b.reader = &replayReader{replayBody: b, closed: make(chan struct{})}
	return b.reader, nil
}

// fill reads more of the body. It runs in its own goroutine, which ends with the client's stream at
// the latest, so that an attempt can end while the client is silent and leave the stream to the
// next.
func (b *replayBody) fill() {
	buf := buffers{}.Get()
	defer buffers{}.Put(buf)
	n, err := b.src.Read(buf)
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.reading)
	b.kept, b.err, b.reading = append(b.kept, buf[:n]...), err, nil
}

// replayReader is the body for one try.
type replayReader struct {
	*replayBody
	closed chan struct{}
	over   bool // guarded by mu, like offset
	offset int  // in kept
}

func (r *replayReader) Read(p []byte) (int, error) {
	for {
		n, more, err := r.tryRead(p)
		if more == nil {
			return n, err
		}
		select {
		case <-more:
		case <-r.closed:
		}
	}
}

// tryRead is Read, but returns what to wait for instead of waiting.
func (r *replayReader) tryRead(p []byte) (n int, more <-chan struct{}, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.over, r.reader != r:
		return 0, nil, http.ErrBodyReadAfterClose
	case r.offset < len(r.kept):
		n = copy(p, r.kept[r.offset:])
		r.offset += n
		return n, nil, nil
	case r.err != nil:
		return 0, nil, r.err
	case r.offset > maxReplay:
		r.kept, r.offset, r.dropped = r.kept[:0], 0, true
	}
	if r.reading == nil {
		r.reading = make(chan struct{})
		go r.fill()
	}
	return 0, r.reading, nil
}

func (r *replayReader) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.over {
		r.over = true
		close(r.closed)
	}
	return nil
}
