package daemon

import (
	"context"
	"strings"
	"sync"

	"pen/proxy"
)

// challengeQuery asks a node for an ACME challenge; the service and the token follow. An ACME
// client such as certbot may run on any node, but the certificate authority asks the holder.
const challengeQuery = "acme-challenge "

// findChallenge asks all other nodes at once, and takes the first answer.
func (m *member) findChallenge(ctx context.Context, service, token string) (answer []byte) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var asking sync.WaitGroup
	var first sync.Once
	for _, other := range m.node.Status().Members {
		if other.Self || !other.Alive {
			continue
		}
		asking.Go(func() {
			if text, err := m.node.Query(ctx, other.ID.String(), challengeQuery+service+" "+token); err == nil && len(text) > 0 {
				first.Do(func() { answer = text })
				cancel()
			}
		})
	}
	asking.Wait()
	return answer
}

func answerChallengeQuery(p *proxy.Proxy, query string) []byte {
	service, token, _ := strings.Cut(strings.TrimPrefix(query, challengeQuery), " ")
	return p.Challenge(service, token)
}
