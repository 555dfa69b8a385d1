package state

import (
	"fmt"
	"slices"
	"strings"
)

// HTTPLogFields is a set of the optional fields of http_log.
type HTTPLogFields uint8

// The optional fields of the HTTP log.
const (
	LogWrongPassword HTTPLogFields = 1 << iota
	LogUserAgent
	LogReferrer
)

var httpLogFieldNames = []string{"wrong_password", "user_agent", "referrer"}

// ParseHTTPLogFields reads names of fields with blanks between them.
func ParseHTTPLogFields(text string) (all HTTPLogFields, _ error) {
	for name := range strings.FieldsSeq(text) {
		i := slices.Index(httpLogFieldNames, name)
		if i < 0 {
			return 0, fmt.Errorf("unknown field %.40q; fields: %s", name, strings.Join(httpLogFieldNames, ", "))
		}
		all |= 1 << i
	}
	return all, nil
}

// String returns what ParseHTTPLogFields reads.
func (f HTTPLogFields) String() string {
	var names []string
	for i, name := range httpLogFieldNames {
		if f&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}
