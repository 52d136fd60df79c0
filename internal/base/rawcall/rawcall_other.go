//go:build !linux

package rawcall

import "time"

// Worked does nothing, because all system calls on this system wake the monitor.
func Worked(time.Duration) {}
