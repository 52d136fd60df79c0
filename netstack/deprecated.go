package netstack

// A Port is a source and sink of IP packets, such as a [TUN] or a [Stack].
//
// Deprecated: Use sheaf/engine.Port.
type Port interface {
	Read(bufs [][]byte, sizes []int) (n int, err error)
	Write(packets [][]byte) error
	BatchSize() int
	Close() error
}
