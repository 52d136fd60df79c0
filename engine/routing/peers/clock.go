package peers

import "time"

// Clock measures monotonic time from the gateway's start.
type Clock struct{ Start time.Time }

// Now returns the time since the start.
func (c Clock) Now() time.Duration { return time.Since(c.Start) }
