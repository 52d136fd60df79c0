//go:build !slim

package limit

// These are the default sizes of the message lane, in bytes.
const (
	defaultModel       = 4 << 20
	defaultHistory     = 4 << 20
	defaultSendHistory = defaultHistory
)
