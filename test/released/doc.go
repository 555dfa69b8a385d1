// Package released tests that what the released versions wrote, understood and
// answered keeps working. A release and ours are told the same at the same place, one after
// the other; more than the released one said may come, less may not.
//
// Stored samples of what they wrote are opened by every run of the tests. What needs a
// released program itself builds it from the history of this checkout, and is left
// out by go test -short. How both run together in a cluster is in test/cluster.
package released
