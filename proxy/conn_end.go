package proxy

import "time"

// How connections end, whoever carries them.
//
// A side sees the end of a stream when the other side has ended it in good order,
// and after all bytes of it. Whatever else ends a connection, a peer that breaks off
// or pen itself, is no end of a stream: then who has not seen one gets a reset, so that
// it does not take a part for the whole. Before that it gets what is in hand for it,
// as long as it takes some of it within lingerTimeout.

// The two sides of a connection.
const (
	clientSide = 0
	serverSide = 1
)

// streamEnd is what became of the stream that comes from one side of a connection.
type streamEnd uint8

const (
	streamOpen     streamEnd = iota // or the last of it has not been passed on
	streamFinished                  // its sender has ended it, and all of it has been passed on
	streamBroken                    // it was cut off
)

// lingerTimeout is how long the rest of a connection that was cut off may go without
// anything of it being taken before it is given up.
const lingerTimeout = 10 * time.Second

// exitFlushTimeout is how long a process that ends waits for what is in hand to be taken, all in all:
// meanwhile nobody serves in its place.
const exitFlushTimeout = time.Second
