package http2

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
)

func TestReplayWhileTheClientIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		body, client := io.Pipe()
		r := &http.Request{Body: body}
		allowReplay(r)
		go io.Copy(io.Discard, r.Body)
		io.WriteString(client, "first")
		synctest.Wait()
		r.Body.Close()
		again, err := r.GetBody()
		if err != nil {
			t.Fatal(err)
		}
		rest := strings.Repeat("0123456", maxReplay)
		go func() {
			io.WriteString(client, rest)
			client.Close()
		}()
		if got, err := io.ReadAll(again); string(got) != "first"+rest || err != nil {
			t.Errorf("%d bytes, %v, want all", len(got), err)
		}
		if _, err := r.GetBody(); err == nil {
			t.Error("a long body was kept, want an error")
		}
	})
}
