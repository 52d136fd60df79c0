// Package splittimes defines the limits and defaults of the durations in the [split] table. The configuration, split
// mode and replay all take them from here.
package splittimes

import "time"

const (
	// MaxWindow is the longest window and confirm_window.
	MaxWindow = 15 * time.Minute
	// DefaultConfirmWindow limits confirm_window unless that is configured. Some clients resend or
	// disconnect if a reply takes a second.
	DefaultConfirmWindow = 200 * time.Millisecond
	// DefaultHeartbeat is the gateways' heartbeat unless they are configured otherwise.
	DefaultHeartbeat = time.Minute
)
