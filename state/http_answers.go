package state

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// Redirect is the URL and status with which `redirect to` answers requests. The zero value means no
// redirect.
type Redirect struct {
	URL      string
	WithPath bool // the request's path and query are appended to the redirect's URL
	Status   int
}

const (
	pathVariable    = "$path"
	defaultRedirect = 302
	maxRedirectURL  = 2048
)

// ParseRedirect parses "to URL [STATUS]", or the empty text.
func ParseRedirect(text string) (r Redirect, _ error) {
	if text == "" {
		return r, nil
	}
	words := strings.Split(text, " ")
	if len(words) < 2 || len(words) > 3 || words[0] != "to" {
		return r, errors.New("write to URL [301|302|307|308]")
	}
	r.Status = defaultRedirect
	if len(words) == 3 {
		if !slices.Contains([]string{"301", "302", "307", "308"}, words[2]) {
			return Redirect{}, fmt.Errorf("status %.20q is not 301, 302, 307 or 308", words[2])
		}
		r.Status, _ = strconv.Atoi(words[2])
	}
	r.URL, r.WithPath = strings.CutSuffix(words[1], pathVariable)
	if err := r.checkURL(); err != nil {
		return Redirect{}, err
	}
	return r, nil
}

func (r Redirect) checkURL() error {
	u, err := url.Parse(r.URL)
	switch {
	case len(r.URL) > maxRedirectURL:
		return fmt.Errorf("a URL has at most %d characters", maxRedirectURL)
	case strings.Contains(r.URL, "$"):
		return errors.New("the only variable is " + pathVariable + ", at the end of the URL; write %24 for a dollar sign")
	case strings.ContainsFunc(r.URL, func(r rune) bool { return r <= ' ' || r > '~' }):
		return errors.New("a URL is ASCII: use percent-encoding, and xn-- for names")
	case err != nil || (!strings.HasPrefix(r.URL, "/") && (u.Scheme == "" || u.Host == "")):
		return fmt.Errorf("%q is neither a URL like https://example.com/ nor a path that begins with /", r.URL)
	// The URL "/" followed by the path "/host" would give "//host", which names another host.
	case r.WithPath && strings.HasSuffix(r.URL, "/"):
		return errors.New(pathVariable + " begins with a slash: leave out the one before it")
	}
	return nil
}

// String returns what ParseRedirect reads.
func (r Redirect) String() string {
	if r.URL == "" {
		return ""
	}
	text := "to " + r.URL
	if r.WithPath {
		text += pathVariable
	}
	if r.Status != defaultRedirect {
		text += " " + strconv.Itoa(r.Status)
	}
	return text
}

// redirectPortOption and redirectToOption build the two rows of `redirect` in the table of options.
// Setting the port clears the URL, and setting a URL clears the port.
func redirectPortOption() option {
	o := rangeOption("redirect", func(t optionTarget) *int { return &t.HTTP.RedirectPort }, 0, 65535)
	o.set = func(t optionTarget, v Value) { t.HTTP.RedirectPort, t.HTTP.RedirectTo = v.num, Redirect{} }
	return o
}

func redirectToOption() option {
	o := parsedOption("redirect", ParseRedirect, func(t optionTarget) *Redirect { return &t.HTTP.RedirectTo })
	o.set = func(t optionTarget, v Value) {
		t.HTTP.RedirectTo, _ = ParseRedirect(v.text)
		if v.text != "" {
			t.HTTP.RedirectPort = 0
		}
	}
	return o
}

// Status is the status of a final response; 0: none.
type Status int

// ParseStatus parses a status from 200 to 599, or the empty text.
func ParseStatus(text string) (Status, error) {
	n, _ := strconv.Atoi(text)
	if text != "" && (n < 200 || n > 599 || len(text) != 3) {
		return 0, fmt.Errorf("%.20q is not a status from 200 to 599", text)
	}
	return Status(n), nil
}

// String returns what ParseStatus reads.
func (s Status) String() string {
	if s == 0 {
		return ""
	}
	return strconv.Itoa(int(s))
}

// maxRespondBody bounds the body of `respond`, in bytes, so that it fits into a line of a configuration
// file.
const maxRespondBody = 3800

// ParseRespond parses "STATUS [BODY]", or the empty text. Escapes in the body, such as \n, are not
// decoded.
func ParseRespond(text string) (_ Status, body string, _ error) {
	word, body, hasBody := strings.Cut(text, " ")
	status, err := ParseStatus(word)
	switch {
	case err != nil || !hasBody:
	case status == 0, status == 204, status == 205, status == 304:
		err = fmt.Errorf("a response with status %d has no body", status)
	case len(body) > maxRespondBody:
		err = fmt.Errorf("a body has at most %d bytes", maxRespondBody)
	case strings.Trim(body, " ") != body || strings.Contains(text, " #"):
		err = errors.New(`write \x20 for a space around the body, and \x23 for a # that begins a word, which starts a comment in a file`)
	default:
		err = checkText(body)
	}
	return status, body, err
}

func respondOption() option {
	return option{
		name: "respond", kind: kindText,
		parse: func(text string) error {
			_, _, err := ParseRespond(text)
			return err
		},
		get: func(t optionTarget) Value {
			return Text(strings.TrimSuffix(t.HTTP.Respond.String()+" "+t.HTTP.RespondBody, " "))
		},
		set: func(t optionTarget, v Value) { t.HTTP.Respond, t.HTTP.RespondBody, _ = ParseRespond(v.text) },
	}
}

// AnswersAll reports whether `respond` or `redirect to` answers the requests in place of the service's
// servers.
func (h *HTTP) AnswersAll() bool { return h.Respond != 0 || h.RedirectTo.URL != "" }

// CheckCookieName returns an error if name is neither empty nor valid for a cookie.
func CheckCookieName(name string) error {
	if name != "" && (!isToken(name) || len(name) > 64) {
		return fmt.Errorf("%.80q is not a valid cookie name: it has up to 64 letters, digits, '-', '_' and '.'", name)
	}
	return nil
}

func cookieOption() option {
	o := textOption("cookie", func(t optionTarget) *string { return &t.HTTP.Cookie })
	o.parse = CheckCookieName
	return o
}
