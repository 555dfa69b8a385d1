// Package importer makes a configuration of pen from the files of haproxy and keepalived.
//
// A reader for each of the two knows its syntax and its words. Both fill the same setup, in the
// terms of pen, and that is written as a file. What has no place there is told, with the lines
// that say it: a line of the source is carried over or gets a severity, and is never just gone.
// Where a loss could let in what the source kept out, the import does not guess: the loss is
// blocking. haproxy_routes.go explains how ordered rules become routes.
package importer
