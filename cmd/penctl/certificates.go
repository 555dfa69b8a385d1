package main

import (
	"fmt"
	"io"
	"regexp"
	"text/tabwriter"
	"time"
)

// The error is the rest of the line.
var certificateLine = regexp.MustCompile(`^(\S+) (service \S+ state .*? failures \d+)(?: error (.*))?$`)

func certificateRow(line string) (object, bool) {
	m := certificateLine.FindStringSubmatch(line)
	if m == nil {
		return nil, false
	}
	o := pairs(m[2], object{"name": m[1]})
	if o["expires"] == "-" {
		o["expires"] = nil
	}
	if m[3] != "" {
		o["error"] = m[3]
	}
	return o, true
}

// certificateTable draws certificates, and reports whether the reply is a list of them.
func certificateTable(w io.Writer, reply object, now time.Time) bool {
	all, isList := reply["certificates"].([]object)
	if len(all) == 0 {
		fmt.Fprintln(w, "no service has a certificate")
		return isList
	}
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "NAME\tSERVICE\tSTATE\tEXPIRES\tNEXT ATTEMPT\tLAST ERROR")
	for _, c := range all {
		fmt.Fprintf(t, "%v\t%v\t%v\t%s\t%s\t%s\n", c["name"], c["service"], c["state"],
			relativeTime(c["expires"], now), relativeTime(c["next_attempt"], now), text(c["error"]))
	}
	_ = t.Flush() // into memory
	return true
}

// relativeTime returns a time as "in 3 days" or "2 h ago", and any other value as it is.
func relativeTime(v any, now time.Time) string {
	t, err := time.Parse(time.RFC3339, text(v))
	if err != nil {
		return text(v)
	}
	seconds := int64(t.Sub(now).Seconds())
	if seconds < 0 {
		return span(-seconds) + " ago"
	}
	return "in " + span(seconds)
}
