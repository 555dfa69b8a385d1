//go:build linux

package main

import (
	"bytes"
	"fmt"

	"golang.org/x/sys/unix"
)

// pageRequest is what clients of HTTP send, over and over on one connection: about what
// a program sends, with a head of its own that a proxy has to take out.
const pageRequest = "GET /index.html HTTP/1.1\r\nHost: www.example.test\r\nUser-Agent: bench/1.0\r\nAccept: text/html,*/*\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n"

// newMessage is what goes to and fro.
func newMessage() (message [messageSize]byte) {
	for i := range message {
		message[i] = byte('!' + i)
	}
	return message
}

// content is a body that begins with the message. Its period is a prime, so that a lost or
// repeated buffer shows.
func content(size int) []byte {
	body := make([]byte, size)
	for i := range body {
		body[i] = byte('!' + i%89)
	}
	return body
}

var pageAnswer, documentAnswer = newAnswer(messageSize), newAnswer(documentSize)

func newAnswer(size int) []byte {
	return fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n%s", size, content(size))
}

// page answers a request, which has no body. A proxy sends a small head in one piece: what
// ends otherwise is the beginning of one.
func (b *backend) page(fd int, answer []byte) bool {
	n, err := unix.Read(fd, b.buffer)
	if n <= 0 {
		return again(err)
	}
	if !bytes.HasSuffix(b.buffer[:n], []byte("\r\n\r\n")) {
		return true
	}
	sent, _ := unix.Write(fd, answer)
	return sent == len(answer)
}
