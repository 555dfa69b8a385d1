package cluster

import (
	"context"
	"sync"
	"time"

	"pen/cluster/internal/transport"
)

// acceptLoop serves the peer connections that others have dialed.
func (p *peerConns) acceptLoop(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	for {
		select {
		case s, ok := <-p.streams.Accept(transport.PurposePeer):
			if !ok {
				return
			}
			all.Go(func() { p.serve(ctx, s) })
		case <-ctx.Done():
			return
		}
	}
}

func (p *peerConns) serve(ctx context.Context, s transport.Stream) {
	defer s.Close()
	stop := context.AfterFunc(ctx, func() { s.Close() })
	defer stop()
	p.elector.RecordPeer(s.Hello)
	var asks sync.WaitGroup
	defer asks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	room := make(chan struct{}, maxPolls)
	writing := make(chan struct{}, 1)
	for {
		s.SetReadDeadline(time.Now().Add(reportLifetime + p.elector.Timeout()))
		m, body, err := receiveMessage(s, maxBodyBytes)
		if err != nil {
			return
		}
		say := func(r reply) {
			writing <- struct{}{}
			defer func() { <-writing }()
			s.SetWriteDeadline(time.Now().Add(3 * p.elector.Timeout()))
			if sendMessage(s, message{ID: m.ID, Reply: &r}, nil) != nil {
				s.Close()
			}
		}
		switch {
		case m.Poll != nil:
			m.Poll.From = s.Hello.Node.String()
			select {
			case room <- struct{}{}:
			default:
				say(reply{})
				continue
			}
			asks.Go(func() {
				say(reply{Yes: p.elector.AnswerPoll(*m.Poll, ctx.Done())})
				<-room
			})
		case m.Released != nil:
			m.Released.From = s.Hello.Node.String()
			p.unreplicated.receive(s.Hello, body) // before the release can start an election
			p.elector.OnRelease(*m.Released, false)
			say(reply{Yes: true})
		case m.Report != nil:
			say(reply{Yes: true, Counts: p.onReport(s.Hello, *m.Report)})
		case m.Removed != nil && p.onRemoved != nil:
			p.onRemoved(*m.Removed)
			say(reply{Yes: true})
		case m.Forwarded != nil && p.onForwarded != nil:
			p.onForwarded(ctx, s, m, body)
			return
		case m.Query != nil && p.onQuery != nil:
			p.onQuery(ctx, s, *m.Query)
			return
		default:
			return
		}
	}
}
