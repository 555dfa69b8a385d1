// Package released tests the promises of an upgrade.
//
// What any release has stored opens whole. The samples in testdata need no old program, and only the
// new defaults may differ afterwards.
//
// What the last release's manual shows keeps working. testdata/names.txt lists its commands, JSON keys,
// routes, metrics and the arguments of notify. Other tests give the last release and this checkout the
// same commands at the same place; ours may say more. They build that release from the history of this
// checkout, and go test -short leaves them out.
//
// How both versions run together in a cluster is tested in test/cluster.
//
// RELEASING.md says what to record after a release.
package released
