package state

import (
	"errors"
	"strings"
)

// Maintenance has a service answer requests with status 503, also those for its routes.
type Maintenance struct {
	On     bool
	Except List // the clients that it permits are served; number NoList: none
}

// ParseMaintenance parses "on", "except LIST", or nothing.
func ParseMaintenance(text string) (Maintenance, error) {
	switch list, ok := strings.CutPrefix(text, "except "); {
	case text == "":
		return Maintenance{}, nil
	case text == "on":
		return Maintenance{true, Numbered(NoList)}, nil
	case !ok:
		return Maintenance{}, errors.New("expected on, or except LIST")
	case len(list) == 1 && list[0]-'0' < ACLs:
		return Maintenance{true, Numbered(int(list[0] - '0'))}, nil
	default:
		return Maintenance{true, List{Name: list}}, CheckListName(list)
	}
}

// String returns what ParseMaintenance reads.
func (m Maintenance) String() string {
	switch {
	case !m.On:
		return ""
	case m.Except.None():
		return "on"
	}
	return "except " + m.Except.String()
}
