//go:build slim

package tablesize

// The slim build runs on routers, where the whole process has about 32 MB.
const (
	DefaultModel   = 256 << 10
	DefaultHistory = 1 << 20
	// Devices download the same file far more often than they upload it.
	defaultSendHistory = 64 << 10
)
