package state

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Get returns the value of a service's option, and the zero Value for a global or unknown option.
func (s *Settings) Get(o Option) Value {
	if !o.known() || o.Global() {
		return Value{}
	}
	return options[o].get(optionTarget{Settings: s})
}

// Get returns the value of a global option, and the zero Value for any other option.
func (g *Global) Get(o Option) Value {
	if !o.Global() {
		return Value{}
	}
	return options[o].get(optionTarget{Global: g})
}

// Format returns the value of a service's option as text without quotes, see plainText. For an
// access list, the options for its number and for its name both give the name, or else the number.
func (s *Settings) Format(o Option) string {
	if o.known() && !o.Global() && options[o].list != nil {
		return options[o].list(optionTarget{Settings: s}).String()
	}
	return o.plainText(s.Get(o))
}

// Words returns the names of the option's values, by number; nil if its values have no names.
func (o Option) Words() []string {
	if !o.known() {
		return nil
	}
	return slices.Clone(options[o].words)
}

// check returns an error if v is not a valid value for the option.
func (o Option) check(v Value) error {
	if !o.known() {
		return errors.New("unknown option")
	}
	row := &options[o]
	switch {
	case v.kind != row.kind:
		return fmt.Errorf("got %v, want %v", v.kind, row.kind)
	case row.kind == kindInt && (v.num < row.low || v.num > row.high):
		return fmt.Errorf("outside %d..%d", row.low, row.high)
	case row.kind == kindText:
		if _, err := parseSource(v.text); o == OptSource && err != nil {
			return errors.New("no literal address")
		}
		if o.namesList() && v.text != "" {
			return CheckListName(v.text)
		}
		if row.parse != nil {
			return row.parse(v.text)
		}
		return checkText(v.text)
	case row.kind == kindListen:
		return checkText(v.listen.Text)
	}
	return nil
}

// format returns v in words, for messages.
func (o Option) format(v Value) string {
	if v.kind == kindText || v.kind == kindListen {
		return quoteText(o.plainText(v))
	}
	return o.plainText(v)
}

// plainText returns v as text without quotes: a choice by its word, a time in seconds, and a flag as
// "on" or "off".
func (o Option) plainText(v Value) string {
	if o.known() && v.kind == kindInt {
		if w := options[o].words; v.num >= 0 && v.num < len(w) {
			return w[v.num]
		}
		if options[o].thousandths {
			return strconv.FormatFloat(float64(v.num)/1000, 'f', -1, 64)
		}
	}
	if o == OptTLSCertificate {
		return strings.ReplaceAll(v.text, PathSeparator, " ")
	}
	return v.String()
}

// checkText refuses a text that is too long or has a control character, which would break the lines of
// files and replies.
func checkText(s string) error {
	if len(s) > MaxText {
		return fmt.Errorf("text of %d bytes is longer than %d", len(s), MaxText)
	}
	if i := slices.IndexFunc([]byte(s), func(c byte) bool { return c < ' ' || c == 0x7f }); i >= 0 {
		return fmt.Errorf("control character %#02x in text", s[i])
	}
	return nil
}
