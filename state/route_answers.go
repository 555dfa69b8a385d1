package state

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// RouteAnswerLevel is the state level that an answer in a route needs.
const RouteAnswerLevel Level = 13

// maxAnswerAndPattern bounds a route's answer and its pattern together, in bytes, so that they fit into a
// line of a configuration file.
const maxAnswerAndPattern = 4000

// Answer is a response of pen's own, as `redirect to` or `respond` gives it. The zero value means none.
type Answer struct {
	Redirect Redirect
	Respond  Status
	Body     string // for Respond, with escapes such as \n undecoded; empty: the status in words
}

// ParseAnswer parses "redirect to URL [STATUS]" or "respond STATUS [BODY]".
func ParseAnswer(text string) (a Answer, err error) {
	switch keyword, rest, _ := strings.Cut(text, " "); {
	case keyword == "redirect" && rest != "":
		a.Redirect, err = ParseRedirect(rest)
	case keyword == "respond" && rest != "":
		a.Respond, a.Body, err = ParseRespond(rest)
	default:
		err = errors.New("write redirect to URL [STATUS], or respond STATUS [BODY]")
	}
	return a, err
}

// String returns what ParseAnswer reads, or "" for the zero value.
func (a Answer) String() string {
	switch {
	case a.Respond != 0:
		return strings.TrimSuffix("respond "+a.Respond.String()+" "+a.Body, " ")
	case a.Redirect.URL != "":
		return "redirect " + a.Redirect.String()
	}
	return ""
}

// Status returns the status of the response, or 0 for the zero value.
func (a Answer) Status() int { return cmp.Or(int(a.Respond), a.Redirect.Status) }

// Answer returns the service's answer to all requests; the zero value unless AnswersAll holds.
func (h *HTTP) Answer() Answer { return Answer{h.RedirectTo, h.Respond, h.RespondBody} }

// OwnAnswer returns the route's Answer; the zero value if the route leads to a service.
func (r Route) OwnAnswer() Answer {
	if r.Answer == "" {
		return Answer{}
	}
	a, _ := ParseAnswer(r.Answer) // the state accepts only valid answers
	return a
}

// CheckAnswer returns an error if o has an Answer that its route cannot give.
func (o SetRoute) CheckAnswer() error {
	if o.Answer == "" {
		return nil
	}
	switch a, err := ParseAnswer(o.Answer); {
	case err != nil:
		return err
	case a.String() != o.Answer:
		return fmt.Errorf("an answer is written as %.80q", a)
	case o.To != "", o.Strip, o.Passthrough:
		return errors.New("a route with an answer has no service, strip or passthrough")
	case o.Pattern == NonTLS:
		return errors.New("its clients send no request that pen could answer")
	case len(o.Pattern)+len(o.Answer) > maxAnswerAndPattern:
		return fmt.Errorf("a pattern and its answer have at most %d bytes together", maxAnswerAndPattern)
	}
	return nil
}

func (c *coder) setAnsweringRoute(o *SetRoute) {
	c.text(&o.Service)
	c.text(&o.Pattern)
	c.text(&o.Answer)
	c.bool(&o.NoCase)
	if o.Answer == "" {
		c.fail("a route without its answer")
	}
}
