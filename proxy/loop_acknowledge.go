package proxy

import "pen/proxy/internal/sock"

// A peer with Nagle's algorithm holds a small write back until its previous one is acknowledged. Linux
// delays that acknowledgement by 40 ms, to send it along with an answer. So when pen has read a part of
// a message and waits for the rest, it acknowledges at once. An HTTP message that comes in one read
// costs no extra system call.

// awaitRest acknowledges h's input at once, after a read that may have left a message incomplete. The
// size of the read does not matter: on loopback, or with offloads, 64 KiB can be a single segment.
func (h *half) awaitRest() {
	if h.fd >= 0 && h.flags&(readable|readEnded|isStream|speaksHTTP2) == 0 {
		sock.Acknowledge(h.fd)
	}
}
