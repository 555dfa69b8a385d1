package health

import "bytes"

// signatures identify a protocol by a server's first bytes.
var signatures = []struct{ begin, name string }{
	{"\x15\x03", "TLS"},
	{"\x16\x03", "TLS"},
	{"HTTP/", "HTTP"},
	{"SSH-", "SSH"},
	{"+OK", "POP3"},
	{"* OK", "IMAP"},
	{"220 ", "SMTP or FTP"},
	{"220-", "SMTP or FTP"},
	{"-ERR", "Redis or POP3"},
	{"-NOAUTH", "Redis"},
	{"-DENIED", "Redis"},
	{"RFB ", "VNC"},
}

// detectProtocol names the protocol of a server's first bytes, or returns "" if it is unknown.
func detectProtocol(head []byte) string {
	for _, p := range signatures {
		if bytes.HasPrefix(head, []byte(p.begin)) {
			return p.name
		}
	}
	switch {
	case len(head) > 5 && head[3] == 0 && (head[4] == 10 || head[4] == 0xff):
		return "MySQL"
	case len(head) > 9 && head[0] == 0 && head[3] == 4: // the SETTINGS of HTTP/2
		return "HTTP/2"
	}
	return ""
}

// notProtocol returns the error for an answer that is not in the wanted protocol.
func (c *conn) notProtocol(wanted string) error {
	switch name := detectProtocol(c.head); name {
	case "", wanted:
		if c.end != nil {
			return c.end
		}
		if c.sentPassword {
			return failed("the answer is not %s", wanted)
		}
		return failed("the answer is not %s: %s", wanted, quote(c.head))
	case "TLS":
		return mismatch("the server wants TLS at this port, and the check speaks %s without it", wanted)
	default:
		return mismatch("the server speaks %s at this port, not %s", name, wanted)
	}
}
