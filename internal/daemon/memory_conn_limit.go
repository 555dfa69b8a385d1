package daemon

// A connection with its two sockets costs the kernel about 8 KiB while it is quiet, and
// with TLS this process 19 more. Buffers grow with what is on its way.
const memoryPerConn = 32 << 10

// defaultConns is for systems that do not tell how much memory there is.
const defaultConns = 10_000

// connsForMemory is how many connections half of so many bytes are enough for. The
// other half is for known clients, and for whatever else runs here.
func connsForMemory(memory int64) int {
	if memory <= 0 {
		return defaultConns
	}
	return int(max(memory/2/memoryPerConn, 1))
}
