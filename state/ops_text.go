package state

import (
	"fmt"
	"strings"
)

// The text of operations, for logs. For settings, it resembles the syntax of the control port.

// String returns the operations of the command, one after another.
func (c Command) String() string {
	all := make([]string, len(c.Ops))
	for i, o := range c.Ops {
		all[i] = fmt.Sprint(o)
	}
	return strings.Join(all, ", ")
}

func (o AddService) String() string    { return "service " + quoteText(o.Service) }
func (o RemoveService) String() string { return "no service " + quoteText(o.Service) }

func (o Set) String() string {
	text := o.Option.String() + " " + o.Option.format(o.Value)
	if o.Option == OptMaintenance && o.Value.text == "" {
		text = "maintenance off"
	}
	// The keyword of this option is listen, but "listen PORTS" would look like the whole listen line.
	if o.Option == OptFurtherPorts {
		text = "further_ports " + o.Option.format(o.Value)
	}
	if o.Option == OptDetectDNS { // "udp_dns on" would claim more
		text = "detect_dns " + o.Option.format(o.Value)
	}
	if o.Option.Global() {
		return text
	}
	return servicePrefix(o.Service) + text
}

func (o SetServer) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%sserver %s", servicePrefix(o.Service), slotText(o.Index))
	for _, f := range serverFields {
		if o.Fields&f.bit != 0 {
			fmt.Fprintf(&b, " %s %s", f.name, f.text(&o.Server))
		}
	}
	return b.String()
}

func (o RemoveServer) String() string {
	return servicePrefix(o.Service) + "no server " + slotText(o.Index)
}

func (m MarkFailed) String() string {
	return fmt.Sprintf("%sserver %s failed at %s port %d", servicePrefix(m.Service), slotText(m.Index), m.Was, m.Port)
}

func (c ClearFailed) String() string {
	return fmt.Sprintf("%sserver %s recovered at %s port %d", servicePrefix(c.Service), slotText(c.Index), c.Was, c.Port)
}

func (o AppendACL) String() string { return fmt.Sprintf("acl %d %v", o.List, o.Entry) }
func (o ClearACL) String() string  { return fmt.Sprintf("no acl %d", o.List) }

func (o Visits) String() string {
	return fmt.Sprintf("%d visits of service %d", len(o.Clients), o.Service)
}

func (u UpdateServerIP) String() string {
	if u.To == Withdrawn {
		return fmt.Sprintf("%sserver %s %s has no address", servicePrefix(u.Service), slotText(u.Index), u.Was)
	}
	return fmt.Sprintf("%sserver %s %s is at %v", servicePrefix(u.Service), slotText(u.Index), u.Was, u.To)
}

func (u UpdateHealth) String() string {
	verdict := "is up"
	switch {
	case u.To.Since != 0:
		verdict = "is down: " + quoteText(u.To.Reason)
	case u.Silent:
		verdict = "answers"
	}
	return fmt.Sprintf("%sserver %s at %s port %d %s", servicePrefix(u.Service), slotText(u.Index), u.Was, u.Port, verdict)
}

func (i IfSeed) String() string  { return fmt.Sprintf("if the seed is %x", i.Sum[:4]) }
func (s SetSeed) String() string { return fmt.Sprintf("seed of %d bytes", len(s.Seed)) }

// String returns the host as the operator wrote it, or else the IP address.
func (a Address) String() string {
	switch {
	case a.Host != "":
		return quoteText(a.Host)
	case a.IP.IsValid():
		return a.IP.String()
	}
	return "nowhere"
}

func servicePrefix(service string) string {
	if service == "" || service == DefaultService {
		return ""
	}
	return "service " + quoteText(service) + " "
}

func slotText(i int) string {
	switch i {
	case Emergency:
		return "emergency"
	case Abuse:
		return "abuse"
	}
	return fmt.Sprint(i)
}

// quoteText returns s as it is, or in quotes if it is empty, too long or has control characters.
func quoteText(s string) string {
	if s == "" || checkText(s) != nil {
		return fmt.Sprintf("%.200q", s)
	}
	return s
}
