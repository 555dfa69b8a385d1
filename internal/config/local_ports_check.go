package config

import "pen/state"

// localPorts checks a service's use of ephemeral ports.
func (c *checks) localPorts(s *state.Service) {
	if c.Ports == nil || c.broken || s.Listen.Text == "" {
		return
	}
	listener, connections := c.Ports(s)
	if listener != nil {
		c.warnf(position{s.Name, "listen", 0}, "%v", listener)
	}
	if connections != nil {
		c.warnf(position{s.Name, "conn_max", 0}, "%v", connections)
	}
}
