//go:build linux

package main

import (
	"strings"
	"testing"
)

func TestClientsReturnTheCookie(t *testing.T) {
	got := string(requestAfter([]byte("HTTP/1.1 200 OK\r\nset-cookie: route=s1; path=/\r\n\r\n")))
	if want := strings.TrimSuffix(pageRequest, "\r\n") + "Cookie: route=s1\r\n\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
