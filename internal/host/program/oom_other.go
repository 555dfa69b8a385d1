//go:build !linux

package program

func resetOOMScore(int) {}
