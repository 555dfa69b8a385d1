//go:build linux

package released

// level11 are commands that store each kind of thing that came with state level 11.
var level11 = []string{
	"service rooms listen 8081", "service rooms http_errors",
	"service rooms divert method PUT DELETE gone", "service rooms divert header Accept activity+json moved",
}
