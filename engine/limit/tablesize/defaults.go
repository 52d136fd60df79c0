//go:build !slim

package tablesize

// These are the default sizes of the message lane, in bytes.
const (
	DefaultModel       = 4 << 20
	DefaultHistory     = 4 << 20
	defaultSendHistory = DefaultHistory
)
