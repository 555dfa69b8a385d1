// Package servers runs Debian's servers for tests, each in a directory of its own.
package servers
