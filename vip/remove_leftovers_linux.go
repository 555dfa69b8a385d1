package vip

// RemoveLeftovers cleans up after a process that was killed together with its guard: it removes the
// addresses, then the fence's tables. It must not be called while a process on this machine may
// hold the addresses. It returns the number of addresses removed.
//
// It is not needed for safety: the fence has closed by then, and the addresses expire. But a closed
// fence also blocks any other program that is to use the address on this machine.
func RemoveLeftovers(cfg Config) (int, error) {
	if err := cfg.validate(); err != nil {
		return 0, err
	}
	f := newFence(tableName(cfg.Name), nil, 0)
	for _, a := range cfg.Addresses {
		f.addrs = append(f.addrs, a.Prefix.Addr())
	}
	gone, err := removeOwnAddresses(f.addrs)
	if err != nil || cfg.fenceless {
		return gone, err // keep the fence while an address may remain
	}
	return gone, f.remove()
}
