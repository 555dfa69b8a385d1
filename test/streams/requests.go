package streams

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"time"

	"pen/internal/base/wait"
)

// Request starts spec.Count clients of HTTP/1 or HTTP/2, by version, for a server of ServeWeb. Each
// keeps its connection and posts a block at intervals until Stop. A client does not repeat a POST
// that the other side may have seen, so no retry hides a failure.
func Request(dial Dialer, spec Spec, version int, patience time.Duration) *Arrivals {
	a := &Arrivals{stop: make(chan struct{})}
	spec.Kind, spec.Block = Exchange, cmp.Or(spec.Block, 2<<10)
	var protocols http.Protocols
	protocols.SetHTTP1(version == 1)
	protocols.SetHTTP2(version == 2)
	protocols.SetUnencryptedHTTP2(version == 2)
	url := "http://" + spec.Addr
	if spec.TLS {
		url = "https://" + spec.Addr
	}
	for range spec.Count {
		a.running.Go(func() {
			client := &http.Client{Timeout: patience, Transport: &http.Transport{
				DialContext: dial, Protocols: &protocols, TLSClientConfig: &tls.Config{InsecureSkipVerify: true, ServerName: spec.ServerName},
			}}
			defer client.CloseIdleConnections()
			g := spec.greeting()
			up, _ := g.sequences()
			for done := false; !done; done = wait.IsClosed(a.stop) {
				began := time.Now()
				err := post(client, url, version, bytes.Clone(up.next())) // the transport may read it late
				took := time.Since(began)
				a.count(spec, took, 2*spec.Block, err)
				time.Sleep(g.Every - took)
			}
		})
	}
	return a
}

func post(client *http.Client, url string, version int, body []byte) error {
	response, err := client.Post(url, "application/octet-stream", bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode != http.StatusOK || response.ProtoMajor != version:
		return fmt.Errorf("the answer is %s %s", response.Proto, response.Status)
	case !bytes.Equal(got, body):
		return fmt.Errorf("%w: the body of a response", ErrCorrupted)
	}
	return nil
}
