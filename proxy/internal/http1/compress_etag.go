package http1

import "bytes"

// A compressed response is another representation, whose bytes depend on how its body was read. So the
// strong entity tag "x" becomes W/"x-gzip". A request's conditions get the server's own tag back, since a
// weak one fails every If-Match. If-Range does not, so that no range of the plain body is joined to a
// compressed part.
const (
	weakTag     = `W/"`
	tagEnd      = `-gzip"`
	ifNoneMatch = "If-None-Match"
)

func isMatchCondition(name []byte) bool { return equalFold(name, "If-Match") || equalFold(name, "If") }

func (o offer) restoresTags() bool { return o.restoresMatch || o.restoresNoneMatch }

// restores reports whether the request's field with that name needs appendRestored.
func (o offer) restores(name []byte) bool {
	return (o.restoresMatch && isMatchCondition(name)) || (o.restoresNoneMatch && equalFold(name, ifNoneMatch))
}

func isStrongTag(tag []byte) bool { return len(tag) >= 2 && tag[0] == '"' && tag[len(tag)-1] == '"' }

// fitsCompression reports whether a tag is weak, or can be made so. One without quotes cannot.
func fitsCompression(tag []byte) bool {
	return isStrongTag(tag) || bytes.HasPrefix(tag, []byte(weakTag))
}

// appendTag appends the ETag line of a compressed response for the server's tag.
func appendTag(out, tag []byte) []byte {
	if isStrongTag(tag) {
		out = append(out, "ETag: "+weakTag...)
		out = append(out, tag[1:len(tag)-1]...)
		out = append(out, tagEnd...)
	} else {
		out = append(out, "ETag: "...)
		out = append(out, tag...)
	}
	return append(out, crlf...)
}

// appendRestored appends a header line with entity tags, and undoes appendTag for each.
func appendRestored(out, line []byte) []byte {
	for {
		before, rest, found := bytes.Cut(line, []byte(weakTag))
		end := bytes.IndexByte(rest, '"') + 1
		if !found || end == 0 {
			return append(out, line...)
		}
		out = append(out, before...)
		if tag, marked := bytes.CutSuffix(rest[:end], []byte(tagEnd)); marked {
			out = append(out, '"')
			out = append(out, tag...)
			out = append(out, '"')
		} else {
			out = append(out, weakTag...)
			out = append(out, rest[:end]...)
		}
		line = rest[end:]
	}
}
