package config

import "time"

// pace is a word of `timing`.
type pace struct {
	name      string
	heartbeat time.Duration
}

var allPaces = []pace{
	{"fast", 100 * time.Millisecond},
	{"lan", DefaultHeartbeat},
	{"vm", 500 * time.Millisecond},
	{"wan", time.Second},
}

func paces() []string {
	var names []string
	for _, p := range allPaces {
		names = append(names, p.name)
	}
	return names
}

func timingOf(name string) time.Duration {
	for _, p := range allPaces {
		if p.name == name {
			return p.heartbeat
		}
	}
	return 0
}

func paceOf(heartbeat time.Duration) string {
	for _, p := range allPaces {
		if p.heartbeat == heartbeat {
			return p.name
		}
	}
	return heartbeat.String()
}
