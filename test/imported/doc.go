// Package imported compares what haproxy and keepalived do with a file, and what pen does with its
// import. README.md says how a difference is judged.
package imported
