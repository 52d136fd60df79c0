//go:build slim

package limit

// The slim build runs on routers, where the whole process has about 32 MB.
const (
	defaultModel   = 256 << 10
	defaultHistory = 1 << 20
	// Devices download the same file far more often than they upload it.
	defaultSendHistory = 64 << 10
)
