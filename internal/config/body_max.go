package config

import "pen/state"

var bodyMaxKeyword = parsedKeyword(state.OptBodyMax, true, "answer with 413 if a request's body is larger; in bytes, or with K, M or G",
	func(text string) error { _, err := state.ParseByteSize(text); return err }, Arg{Name: "SIZE", Type: TypeText, public: true})

// largerBodyMax warns of a route's target that raises or removes body_max in vain, because the limit of
// the listening service s still applies.
func (c *checkRun) largerBodyMax(s *state.Service) {
	if s.HTTP.BodyMax == 0 || s.Listen.Text == "" || c.broken {
		return
	}
	for _, to := range (&setting{s, "body_max", c}).targets() {
		const reason = "which also limits the requests that it routes here"
		at := position{to.Name, "body_max", 0}
		_, hasLine := c.positions[at]
		switch {
		case to.HTTP.BodyMax > s.HTTP.BodyMax:
			c.warnf(at, "body_max %v is larger than the %v of service %s, %s", to.HTTP.BodyMax, s.HTTP.BodyMax, s.Name, reason)
		case to.HTTP.BodyMax == 0 && hasLine:
			c.warnf(at, "no body_max does not lift the %v of service %s, %s", s.HTTP.BodyMax, s.Name, reason)
		}
	}
}
