package state

import (
	"fmt"
	"math"
	"net/netip"
	"strings"
)

// The functions that build the rows of the table in options.go.

func boolOption(name string, field func(optionTarget) *bool) option {
	return option{
		name: name, kind: kindBool,
		get: func(t optionTarget) Value { return Bool(*field(t)) },
		set: func(t optionTarget, v Value) { *field(t) = v.num != 0 },
	}
}

// intOption builds a numeric option. fit silently corrects a value, as the original pen does; nil
// keeps any value.
func intOption(name string, field func(optionTarget) *int, fit func(wish int) int) option {
	return option{
		name: name, kind: kindInt, low: math.MinInt32, high: math.MaxInt32,
		get: func(t optionTarget) Value { return Int(*field(t)) },
		set: func(t optionTarget, v Value) {
			*field(t) = v.num
			if fit != nil {
				*field(t) = fit(v.num)
			}
		},
	}
}

// rangeOption is a number that is refused outside low..high.
func rangeOption(name string, field func(optionTarget) *int, low, high int) option {
	o := intOption(name, field, nil)
	o.low = low
	o.high = high
	return o
}

func millisecondsOption(name string, field func(optionTarget) *int) option {
	o := rangeOption(name, field, MinHealthTime, MaxHealthTime)
	o.thousandths = true
	return o
}

// orZero makes a time option also accept 0, which means that it is not set.
func orZero(o option) option {
	o.low = 0
	return o
}

// autoOption makes 0 mean "auto" for a numeric option: each node computes its own value.
func autoOption(o option) option {
	o.words = []string{"auto"}
	return o
}

func textOption(name string, field func(optionTarget) *string) option {
	return option{
		name: name, kind: kindText,
		get: func(t optionTarget) Value { return Text(*field(t)) },
		set: func(t optionTarget, v Value) { *field(t) = v.text },
	}
}

// joinedOption is a list of texts with a separator between them, each of which must pass check.
func joinedOption(name, separator string, check func(string) error, field func(optionTarget) *string) option {
	o := textOption(name, field)
	o.high = MaxListText
	o.parse = func(text string) error {
		if len(text) > MaxListText {
			return fmt.Errorf("list of %d bytes is longer than %d", len(text), MaxListText)
		}
		for item := range strings.SplitSeq(text, separator) {
			if err := check(item); err != nil {
				return err
			}
		}
		return nil
	}
	return o
}

// parsedOption is a text that is stored in parsed form.
func parsedOption[T fmt.Stringer](name string, parse func(string) (T, error), field func(optionTarget) *T) option {
	return option{
		name: name, kind: kindText,
		parse: func(text string) error {
			_, err := parse(text)
			return err
		},
		get: func(t optionTarget) Value { return Text((*field(t)).String()) },
		set: func(t optionTarget, v Value) { *field(t), _ = parse(v.text) },
	}
}

func enumOption[T ~uint8](name string, field func(optionTarget) *T, words ...string) option {
	return option{
		name: name, kind: kindInt, low: 0, high: len(words) - 1, words: words,
		get: func(t optionTarget) Value { return Int(int(*field(t))) },
		set: func(t optionTarget, v Value) { *field(t) = T(v.num) },
	}
}

// row completes an option with the engines that honour it.
func row(e Engine, o option) option {
	o.engines = e
	return o
}

func globalOption(o option) option {
	o.global = true
	return o
}

func atLeast(low int) func(int) int {
	return func(wish int) int { return max(low, wish) }
}

func listOrZero(wish int) int {
	if wish < 0 || wish >= ACLs {
		return 0
	}
	return wish
}

// listNumber and listName build the two options of a setting that refers to an access list, by number
// and by name. Setting a number clears the name, and setting a name clears the number.
func listNumber(name string, field func(optionTarget) *List) option {
	return option{
		name: name, kind: kindInt, low: math.MinInt32, high: math.MaxInt32, list: field,
		get: func(t optionTarget) Value { return Int(field(t).Number) },
		set: func(t optionTarget, v Value) { *field(t) = Numbered(listOrZero(v.num)) },
	}
}

func listName(name string, field func(optionTarget) *List) option {
	return option{
		name: name, kind: kindText, list: field,
		get: func(t optionTarget) Value { return Text(field(t).Name) },
		set: func(t optionTarget, v Value) { field(t).setName(v.text) },
	}
}

// listOption is a listNumber that may be NoList, and is refused when out of range.
func listOption(name string, field func(optionTarget) *List) option {
	o := listNumber(name, field)
	o.low, o.high = NoList, ACLs-1
	o.set = func(t optionTarget, v Value) { *field(t) = Numbered(v.num) }
	return o
}

// tarpitOption is a listNumber that may be NoList, and silently corrects an invalid number, as the
// original pen does.
func tarpitOption(field func(optionTarget) *List) option {
	o := listNumber("tarpit_acl", field)
	o.set = func(t optionTarget, v Value) { *field(t) = Numbered(listOrNone(v.num)) }
	return o
}

func (l *List) setName(name string) {
	l.Name = name
	if name != "" {
		l.Number = 0
	}
}

// listOrNone keeps NoList and maps any other invalid number to list 0.
func listOrNone(wish int) int {
	if wish == NoList {
		return wish
	}
	return listOrZero(wish)
}

func sourceValue(a netip.Addr) Value {
	if !a.IsValid() {
		return Text("")
	}
	return Text(a.String())
}

func parseSource(text string) (netip.Addr, error) {
	if text == "" {
		return netip.Addr{}, nil
	}
	a, err := netip.ParseAddr(text)
	return a.Unmap(), err
}

// since completes an option that is newer than BaseLevel with the level that has introduced it.
func since(l Level, o option) option {
	o.level = l
	return o
}
