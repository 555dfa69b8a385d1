package replies

import (
	"fmt"
	"strings"

	"pen/internal/admin/facts"
)

// Text formats a value; nil is "-".
func Text(v any) string {
	if v == nil {
		return "-"
	}
	return fmt.Sprint(v)
}

// Count is a number; 0 if it is none.
func Count(v any) int64 { n, _ := v.(int64); return n }

// Size formats a byte count with a decimal suffix, such as 1.5K or 230M.
func Size(v any) string {
	var n float64
	switch v := v.(type) {
	case int64:
		n = float64(v)
	case uint64:
		n = float64(v)
	}
	for _, unit := range []string{"", "K", "M", "G", "T"} {
		if n < 1000 {
			if n < 10 && unit != "" {
				return fmt.Sprintf("%.1f%s", n, unit)
			}
			return fmt.Sprintf("%.0f%s", n, unit)
		}
		n /= 1000
	}
	return fmt.Sprintf("%.0fP", n)
}

// Milliseconds formats milliseconds, as seconds from 1000 on.
func Milliseconds(v any) string {
	switch n, known := v.(int64); {
	case !known:
		return "-"
	case n == 0:
		return "<1 ms"
	case n >= 1000:
		return fmt.Sprintf("%.1f s", float64(n)/1000)
	default:
		return fmt.Sprintf("%d ms", n)
	}
}

// Span is a number of seconds in words.
func Span(v any) string {
	n, _ := v.(int64)
	return facts.Span(n)
}

// Ago is how long ago something was.
func Ago(v any) string { return Span(v) + " ago" }

// Endpoint is the address of a server, with its port.
func Endpoint(s Object) string {
	addr, _ := s["addr"].(string)
	switch {
	case addr == "":
		return "-"
	case strings.HasPrefix(addr, "/"):
		return addr
	case strings.Contains(addr, ":"):
		addr = "[" + addr + "]"
	}
	return addr + ":" + Text(s["port"])
}
