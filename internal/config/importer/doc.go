// Package importer makes a configuration of pen from the files of haproxy and keepalived.
//
// A reader for each of the two knows its syntax and its words. Both fill the same setup, in the
// terms of pen, and that is written as a file. What has no place there is told, with the lines
// that say it: a line of the source is carried over, needless, missing or a danger, and never just
// gone. haproxy_routes.go explains how ordered rules become routes.
package importer
