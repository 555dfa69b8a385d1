package config

import (
	"fmt"
	"net"
	"strconv"
	"strings"
)

const (
	syslogScheme = "udp://"
	syslogForm   = syslogScheme + "HOST:PORT"
)

// SyslogReceiver returns the receiver of an access log that is set to `syslog udp://HOST:PORT`. The
// host is a name, or an address without brackets. For any other target, ok is false.
func SyslogReceiver(target string) (host string, port uint16, ok bool) {
	address, found := strings.CutPrefix(target, LogToSyslog+" "+syslogScheme)
	if !found {
		return "", 0, false
	}
	host, digits, err := net.SplitHostPort(address)
	if err != nil || checkHost(host) != nil || strings.ContainsAny(host, "/@?#") {
		return "", 0, false
	}
	number, err := strconv.ParseUint(digits, 10, 16)
	if err != nil || number == 0 {
		return "", 0, false
	}
	return host, uint16(number), true
}

// AccessLogIsFile reports whether the target of an access log is a file.
func AccessLogIsFile(target string) bool {
	_, _, remote := SyslogReceiver(target)
	return !remote && target != "" && target != LogToStderr && target != LogToSyslog
}

// checkAccessLog allows a second argument only after syslog, where it names the receiver.
func checkAccessLog(s *Statement) *Error {
	allowed := 1
	if len(s.Args) > 1 && s.Args[0].Text == LogToSyslog {
		allowed = 2
		receiver := s.Args[1]
		if _, _, ok := SyslogReceiver(LogToSyslog + " " + receiver.Text); !ok {
			what := fmt.Sprintf("%q for access_log syslog", receiver.Text)
			return &Error{Column: receiver.Column, What: what, Want: syslogForm + " (an IPv6 address in brackets)"}
		}
	}
	if len(s.Args) <= allowed {
		return nil
	}
	extra := s.Args[allowed]
	what := fmt.Sprintf("unexpected argument %q for access_log", extra.Text)
	return &Error{Column: extra.Column, What: what, Want: "the end of the line"}
}
