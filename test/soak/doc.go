// Package soak sends HTTP through a real pen to servers that misbehave, and judges every request.
//
// A seed draws the configuration, the clients, what the servers do wrong, the bulk transfers beside
// them, and the reloads and restarts between. The order in which the processes run is not drawn, so a
// seed repeats a failure often rather than always. No judgement depends on how fast the machine is.
//
//	go test ./test/soak                      the fixed seeds
//	go test ./test/soak -seed 7 -count 20    one seed, again and again
//	make soak SEEDS=200                      new seeds
package soak
