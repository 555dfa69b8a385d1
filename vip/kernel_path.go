package vip

// A KernelPath is a pair of eBPF programs that carry connections past the kernel's stack, and so past
// the fence.
type KernelPath struct {
	// Ingress and Egress are the descriptors of the programs, which must stay open until Run has
	// ended. They run as direct-action filters, and return TC_ACT_UNSPEC for the packets of others.
	Ingress, Egress int
	// SetDeadline is told until when packets may pass, in nanoseconds of CLOCK_BOOTTIME, at each renewal
	// of the fence; 0 if they may not. It must not block.
	SetDeadline func(bootNanos int64)
}

// An InterfaceReport is what matters to a KernelPath about the interface of a virtual address.
type InterfaceReport struct {
	Name string
	// Attached means that this cluster's ingress and egress filters are both present.
	Attached bool
	// ForeignIngress means that the interface has an ingress qdisc, which takes the place of the
	// clsact qdisc.
	ForeignIngress bool
	// LRO names the network cards that merge packets in a way that cannot be undone for forwarding
	// them. A card is the interface itself or, as with a bond or a VLAN, one below it.
	LRO []string
}
