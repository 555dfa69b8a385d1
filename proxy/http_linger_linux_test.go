package proxy

import (
	"bufio"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"
)

const (
	uploadHead    = "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000000\r\n\r\n"
	badUploadHead = "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000000\r\nbad name: x\r\n\r\n"
	earlyAnswer   = "HTTP/1.1 413 Too Large\r\nConnection: close\r\nContent-Length: 4\r\n\r\nless"
)

// answersAndCloses is a server that reads no body.
func answersAndCloses(answer string) func(*testing.T) []string {
	return func(t *testing.T) []string {
		return []string{startServer(t, loopback, func(c duplex) {
			http.ReadRequest(bufio.NewReader(c))
			io.WriteString(c, answer)
		})}
	}
}

// sendUpload sends a head, and then pieces of a size with a pause after each.
func sendUpload(c io.Writer, head string, pieces, size int, pause time.Duration) error {
	_, err := io.WriteString(c, head)
	for piece := make([]byte, size); err == nil && pieces > 0; pieces-- {
		_, err = c.Write(piece)
		time.Sleep(pause)
	}
	return err
}

func wantUploadReset(t *testing.T, err error) {
	t.Helper()
	if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("upload: %v, want a reset", err)
	}
}

func TestRefusedUploadGetsItsAnswer(t *testing.T) {
	alsoOverTLS(t, answersAndCloses(earlyAnswer), func(t *testing.T, s *testProxy) {
		for head, want := range map[string]string{badUploadHead: "HTTP/1.1 400 ", uploadHead: earlyAnswer} {
			c := s.dial()
			if err := sendUpload(c, head, 32, 1<<20, 0); err != nil {
				t.Errorf("upload: %v, want %.12q", err, want)
			} else if got := all(t, c); !strings.HasPrefix(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
			c.Close()
		}
	})
}

func TestUploadWithHalfAnAnswerIsReset(t *testing.T) {
	alsoOverTLS(t, answersAndCloses(strings.TrimSuffix(earlyAnswer, "ss")), func(t *testing.T, s *testProxy) {
		c := s.dial()
		defer c.Close()
		wantUploadReset(t, sendUpload(c, uploadHead, 128, 1<<20, 0))
	})
}

func TestLingeringCloseIsBounded(t *testing.T) {
	sideBySide(t, []string{"steady", "trickle"}, func(t *testing.T, pace string) {
		s := newUnstartedProxy(t, Options{}, 0, refusing(t))
		size, least := 1, time.Second
		if pace == "steady" {
			size, least = discardStep, lastResponseTimeout+time.Second/2
			s.engine.discardTime = lastResponseTimeout + time.Second
		}
		speakHTTP(s)
		s.start()
		c, began := s.dial(), time.Now()
		defer c.Close()
		wantUploadReset(t, sendUpload(c, badUploadHead, 400, size, 20*time.Millisecond))
		if took := time.Since(began); took < least {
			t.Errorf("closed after %v, want %v at least", took, least)
		}
	})
}
