package cluster

import "regexp"

// measurement matches the figures in a disk's fault: the duration of a write, and the free space.
var measurement = regexp.MustCompile(` \d+(\.\d+)? (s|MiB)\b`)

// WithoutMeasurements returns a reason without the figures that change while its cause lasts. Compare the
// results to log a cause only once. Reasons cross the cluster's port as text, so they have no type to
// compare.
func WithoutMeasurements(reason string) string { return measurement.ReplaceAllString(reason, "") }
