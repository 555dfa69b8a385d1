package config

import "pen/state"

var transferDrainKeyword = withDetails(
	notOriginal(withMaximum(number(state.OptTransferDrain, Arg{Name: "SECONDS", Type: TypeInt, Max: state.MaxTransferDrain},
		"how long the old holder serves its connections after a planned move; 0: reset them"))),
	"the default is 3600; after SIGTERM, drain_timeout is the limit")

var surviveKeyword = withDetails(
	notOriginal(onOff(state.OptSurvive, "keep long TCP connections and UDP flows when the holder fails")),
	"servers then see a virtual address as the source of the connections",
	"TCP needs CAP_BPF and CAP_PERFMON at start; terminated TLS and parsed HTTP do not survive")
