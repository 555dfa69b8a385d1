package doctor

// Reference returns the node to compare the others with: the first that agrees with more than half
// of all, or else self. A node that differs from the majority is then the one to fix, whichever node
// was asked.
func Reference[T any](self T, others []T, agree func(a, b T) bool) T {
	all := append([]T{self}, others...)
	for _, a := range all {
		n := 0
		for _, b := range all {
			if agree(a, b) {
				n++
			}
		}
		if 2*n > len(all) {
			return a
		}
	}
	return self
}
