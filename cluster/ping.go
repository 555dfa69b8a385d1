package cluster

// PingPacket pings a node, given by name, id or address, over UDP, and returns an error if it does
// not answer. It takes half a second at most.
func (n *Node) PingPacket(node string) error {
	m, err := n.Status().Find(node)
	if err != nil || m.Self {
		return err
	}
	return n.gossip.Ping(m.ID, m.Addr)
}
