package control

import (
	"context"
	"io"
	"net"
	"path/filepath"
	"testing"
)

func TestOnlyAPeerThatAwaitedItsReplyCanLeave(t *testing.T) {
	const awaits = string(rune(endMarker))
	for name, row := range map[string]struct {
		end   string
		leave func(*net.UnixConn) error
		want  bool
	}{
		"an interrupted penctl":       {awaits, (*net.UnixConn).Close, true},
		"penctl after its upload":     {awaits, (*net.UnixConn).CloseWrite, false},
		"a script that only commands": {"\n", (*net.UnixConn).Close, false},
	} {
		t.Run(name, func(t *testing.T) {
			began, gone, got := make(chan struct{}), make(chan struct{}), make(chan bool)
			s := start(t, filepath.Join(t.TempDir(), "c"), Options{Handler: func(ctx context.Context, _ Peer, _ string, _ io.Writer) {
				close(began)
				<-gone
				got <- HasLeft(ctx)
			}})
			c := dial(t, s).(*net.UnixConn)
			io.WriteString(c, "reload"+row.end)
			<-began
			row.leave(c)
			close(gone)
			if left := <-got; left != row.want {
				t.Errorf("got %t, want %t", left, row.want)
			}
		})
	}
}
