package config

import "time"

// DefaultHeartbeat is how long a leader may be silent before it counts as dead, unless `timing`
// says otherwise.
const DefaultHeartbeat = 200 * time.Millisecond

// timingPreset is a value of `timing` and its heartbeat timeout.
type timingPreset struct {
	name      string
	heartbeat time.Duration
}

var timingPresets = []timingPreset{
	{"fast", 100 * time.Millisecond},
	{"lan", DefaultHeartbeat},
	{"vm", 500 * time.Millisecond},
	{"wan", time.Second},
}

func timingNames() []string {
	var names []string
	for _, p := range timingPresets {
		names = append(names, p.name)
	}
	return names
}

func timingOf(name string) time.Duration {
	for _, p := range timingPresets {
		if p.name == name {
			return p.heartbeat
		}
	}
	return 0
}

// TimingOfAtLeast returns the fastest value of `timing` whose heartbeat timeout is at least that
// long, or "" if there is none.
func TimingOfAtLeast(heartbeat time.Duration) string {
	for _, p := range timingPresets {
		if p.heartbeat >= heartbeat {
			return p.name
		}
	}
	return ""
}

func timingName(heartbeat time.Duration) string {
	for _, p := range timingPresets {
		if p.heartbeat == heartbeat {
			return p.name
		}
	}
	return heartbeat.String()
}
