package daemon

// An idle connection's two sockets cost the kernel about 8 KiB; TLS costs this process 19 KiB more.
// Buffers grow with the data in flight.
const memoryPerConn = 32 << 10

// defaultConns is the connection limit where the amount of memory is unknown.
const defaultConns = 10_000

// connsForMemory returns how many connections fit into half of memory, in bytes. The other half is
// for the affinity tables and for other programs.
func connsForMemory(memory int64) int {
	if memory <= 0 {
		return defaultConns
	}
	return int(max(memory/2/memoryPerConn, 1))
}
