package doctor

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/base/textfmt"
)

// Without stored_config each node has its own copy of a file, and a difference shows only after a move.

const (
	askUsers      = Question + "users"
	copiesTimeout = 2 * time.Second
)

// answersOfAllNodes returns each node's answer to a question, by node name; own is this node's answer.
// It leaves out the nodes that give none; other checks report those that are silent.
func answersOfAllNodes[T any](ctx context.Context, d *Doctor, question string, own T) map[string]T {
	ctx, cancel := context.WithTimeout(ctx, copiesTimeout)
	defer cancel()
	var all sync.WaitGroup
	var mu sync.Mutex
	byNode := map[string]T{d.nodeName(): own}
	for _, m := range d.others() {
		all.Go(func() {
			var theirs T
			if b, err := d.Cluster.Query(ctx, m.ID.String(), question); err == nil && json.Unmarshal(b, &theirs) == nil {
				mu.Lock()
				defer mu.Unlock()
				byNode[label(m)] = theirs
			}
		})
	}
	all.Wait()
	return byNode
}

func (d *Doctor) userNames() map[string]string {
	if d.UserNames == nil {
		return nil
	}
	return d.UserNames()
}

// compareUsers reports the files of `path` and `auth` whose users or texts differ between this node and
// another.
func (d *Doctor) compareUsers(ctx context.Context) (r Report) {
	if own := d.userNames(); len(own) > 0 {
		r.Checks += len(own)
		r.add("", "users", differentUsers(d.nodeName(), answersOfAllNodes(ctx, d, askUsers, own)), nil)
	}
	return r
}

func differentUsers(self string, byNode map[string]map[string]string) (all []facts.Problem) {
	for _, file := range slices.Sorted(maps.Keys(byNode[self])) {
		others := slices.DeleteFunc(slices.Sorted(maps.Keys(byNode)), func(node string) bool {
			names, loaded := byNode[node][file]
			return !loaded || names == byNode[self][file]
		})
		if len(others) > 0 {
			all = append(all, facts.Problem{
				Text: fmt.Sprintf("%s has other entries on %s than on %s", file, textfmt.And(others), self),
				Why:  "who is admitted changes when another node serves", Fix: "copy the right file to all nodes",
			})
		}
	}
	return all
}
