//go:build !linux

package logs

import "io"

func ToJournald(io.Writer) bool { return false }
