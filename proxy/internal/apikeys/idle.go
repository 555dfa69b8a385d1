package apikeys

import "strings"

// WhyIdle returns the key of a line of a file, and why its client will not send it, with the remedy. why is
// empty for a sound or locked line. It does not quote the line.
func WhyIdle(line string) (key, why string) {
	_, key, locked := SplitLine(line)
	if !locked && strings.Trim(key, "\"'`") != key {
		return key, "the key has quotes, which RFC 6750 does not allow: remove them"
	}
	return key, ""
}
