package main

import (
	"os"
	"testing"
)

func TestTheNullDeviceIsNoTerminal(t *testing.T) {
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	if is, size := isTerminal(null), terminalSize(null); is || size != (screen{}) {
		t.Errorf("got terminal %t of size %v, want none", is, size)
	}
}
