package commands

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
	"pen/internal/config"
)

func TestCloseLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log closeLog
		add := func(line string, ownOnly bool) {
			s, _ := config.ParseControl(line)
			log.add(request{Statement: s, ownOnly: ownOnly})
		}
		add("server 0 close", false)
		time.Sleep(time.Minute)
		add("service db server 1 close", false)
		add("server 2 close", true)
		if got, complete := log.report().within(time.Second); len(got) != 1 || got[0].Text != "service db server 1 close" || !complete {
			t.Errorf("got %v, complete: %t; want only the second command", got, complete)
		}
		for range maxCloses - 1 {
			add("server 3 close", false)
		}
		for age, want := range map[time.Duration]bool{time.Second: true, 2 * time.Minute: false} {
			if _, complete := log.report().within(age); complete != want {
				t.Errorf("without the first command, the last %v are complete: %t, want %t", age, complete, want)
			}
		}
	})
}

func TestUnseenMembers(t *testing.T) {
	now := time.Now()
	members := []cluster.MemberStatus{
		0: {ID: cluster.ID{1}, Alive: true, Holding: true, HasClients: true, Heard: now, Unheard: []cluster.ID{{6}}},
		1: {ID: cluster.ID{2}, HasClients: true, Heard: now.Add(-cluster.MaxSuspension)},
		2: {ID: cluster.ID{3}, HasClients: true, Heard: now.Add(-time.Hour)},
		3: {ID: cluster.ID{4}, Heard: now},
		4: {ID: cluster.ID{5}, Alive: true, HasClients: true, Heard: now},
		5: {ID: cluster.ID{6}, Alive: true, HasClients: true, Heard: now},
		6: {ID: cluster.ID{7}, Exited: true, Heard: now},
	}
	for allServe, want := range map[bool][]int{false: {1, 5}, true: {1, 2, 3, 5}} {
		if got := unseen(members, allServe); !slices.Equal(got, want) {
			t.Errorf("all serve: %t: got %v, want %v", allServe, got, want)
		}
	}
}
