package importer

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"pen/internal/config"
)

// A route cannot test a request's method, headers or password, but a `path` or `auth` line can. So these
// tests count as unknown, except while guardsFor assumes an answer for them.

// predefinedMethods are haproxy's own acls for methods.
var predefinedMethods = map[string][]string{
	"METH_CONNECT": {"CONNECT"}, "METH_DELETE": {"DELETE"}, "METH_GET": {"GET", "HEAD"}, "METH_HEAD": {"HEAD"},
	"METH_OPTIONS": {"OPTIONS"}, "METH_POST": {"POST"}, "METH_PUT": {"PUT"}, "METH_TRACE": {"TRACE"},
}

var (
	headerFetch = regexp.MustCompile(`^(?:req\.)?f?hdr\(([^,)]+)\)(,lower)?$`)
	usersFetch  = regexp.MustCompile(`^http_auth(_group)?\(([^)]+)\)$`)
	methodName  = regexp.MustCompile(`^[A-Z][A-Z_-]*$`)
)

// maxHeaderLines is how many values of one acl become a line each.
const maxHeaderLines = 32

// headerTest is a test that holds if one of its conditions does.
type headerTest struct {
	conditions []string // as they follow `if`
	files      []string
	isWider    bool // the conditions also match values that haproxy's test does not
}

// assumptions are the answers that a request gives to the tests of this file. The zero value gives none.
type assumptions struct {
	method  string
	headers map[*test]bool // nil: unknown
	hasUser bool           // whether the password is right is known
	isUser  bool
}

// answer returns whether a test holds under the assumptions.
func (a *assumptions) answer(t *test) truth {
	switch {
	case t.methods != nil && a.method != "":
		return truthOf(slices.Contains(t.methods, a.method))
	case t.header != nil && a.headers != nil:
		return truthOf(a.headers[t])
	case t.users != "" && a.hasUser:
		return truthOf(a.isUser)
	}
	return maybe
}

// testArguments are the flags and values that follow a fetch.
type testArguments struct {
	match         string
	ignoresCase   bool
	files, values []string
}

// readTestArguments returns false for a flag that it does not know.
func readTestArguments(match string, args []string) (a testArguments, ok bool) {
	a.match = match
	for ; len(args) > 0 && strings.HasPrefix(args[0], "-"); args = args[1:] {
		switch flag := args[0]; {
		case flag == "--":
			a.values = args[1:]
			return a, true
		case flag == "-i":
			a.ignoresCase = true
		case flag == "-m" && len(args) > 1:
			args = args[1:]
			a.match = args[0]
		case flag == "-f" && len(args) > 1:
			args = args[1:]
			a.files = append(a.files, args[0])
		default:
			return a, false
		}
	}
	a.values = args
	return a, true
}

// readGuardTest reads a test of a method, a header or a password, whose words are args. fetch is the first of
// them in lower case, without the suffix that match stands for. The result says nothing for any other test.
func (p *proxy) readGuardTest(s *statement, fetch, match string, args []string) *test {
	a, ok := readTestArguments(match, args[1:])
	header, users := headerFetch.FindStringSubmatch(fetch), usersFetch.FindStringSubmatch(args[0])
	switch {
	case !ok:
	case fetch == "method" && (a.match == "str" || a.match == "meth"):
		return &test{methods: p.readMethods(s, a)}
	case header != nil && !p.h.editsRequestHeader(header[1]):
		a.ignoresCase = a.ignoresCase || header[2] != ""
		return &test{header: readHeaderTest(s, header[1], a)}
	case users != nil && a.files == nil && (users[1] == "") == (len(a.values) == 0):
		return &test{users: config.PlainServiceName(strings.Join(append(users[2:], a.values...), "-")) + ".htpasswd"}
	}
	return &test{}
}

// readMethods returns the methods of a test, or nil if a condition cannot name one of them.
func (p *proxy) readMethods(s *statement, a testArguments) (methods []string) {
	values := slices.Clone(a.values)
	for _, name := range a.files {
		lines, ok := p.h.listFile(s, name)
		if !ok {
			return nil
		}
		values = append(values, lines...)
	}
	for _, method := range values {
		if a.ignoresCase {
			method = strings.ToUpper(method)
		}
		if !methodName.MatchString(method) {
			return nil
		}
		methods = append(methods, method)
	}
	return methods
}

// readHeaderTest returns nil unless the test asks whether the header is present, or contains a text.
func readHeaderTest(s *statement, name string, a testArguments) *headerTest {
	t, subject := &headerTest{}, "header "+name
	switch {
	case a.match == "found":
		t.conditions = []string{subject}
	case a.match != "sub", len(a.values) > maxHeaderLines:
		return nil
	default:
		t.isWider = !a.ignoresCase
		for _, text := range a.values {
			words := strings.Fields(text)
			if len(words) == 0 || strings.Join(words, " ") != text || words[0] == "in" || slices.Contains(words, "except") {
				return nil // a line would say something else
			}
			t.conditions = append(t.conditions, subject+" "+text)
		}
		for _, file := range a.files {
			path, _ := filepath.Abs(listPath(s, file))
			t.files = append(t.files, path)
			t.conditions = append(t.conditions, subject+" in "+path)
		}
	}
	isInvalid := func(condition string) bool { return !isLine(strings.Fields("path / deny if " + condition)...) }
	hasBlank := func(path string) bool { return len(strings.Fields(path)) != 1 }
	if len(t.conditions) == 0 || slices.ContainsFunc(t.conditions, isInvalid) || slices.ContainsFunc(t.files, hasBlank) {
		return nil
	}
	return t
}
