package config

import (
	"fmt"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/tunnel"
)

// A Profile gives the keys that trade time for bytes their defaults, together.
type Profile string

// The profiles. An empty one is the default.
const (
	ProfileDefault Profile = "default"
	ProfileMetered Profile = "metered" // for links that are paid by the byte
)

// Check tells why p is no profile.
func (p Profile) Check() error {
	if p != "" && p != ProfileDefault && p != ProfileMetered {
		return fmt.Errorf("profile %q: expected %s or %s", p, ProfileDefault, ProfileMetered)
	}
	return nil
}

// Times are the values of the keys that a profile sets; 0 is not at all.
type Times struct {
	Window, AckWait, PingWait, Keepalive time.Duration
}

// times returns the profile's own.
func (p Profile) times() Times {
	if p == ProfileMetered {
		return Times{Window: 20 * time.Millisecond, AckWait: 110 * time.Millisecond, PingWait: time.Second, Keepalive: 55 * time.Second}
	}
	lane := aggregate.Defaults()
	return Times{Window: lane.Window, AckWait: lane.AckWait, PingWait: lane.PingWait, Keepalive: tunnel.DefaultKeepAlive}
}

// Times returns those in force: what is written, or else the profile's.
func (c *Config) Times() Times {
	t := c.Profile.times()
	return Times{Window: c.Window.or(t.Window), AckWait: c.AckWait.or(t.AckWait), PingWait: c.PingWait.or(t.PingWait), Keepalive: c.Keepalive.or(t.Keepalive)}
}

// String lists the times by their keys.
func (t Times) String() string {
	return fmt.Sprintf("window %v, ack_wait %v, ping_wait %v, keepalive %v", t.Window, t.AckWait, t.PingWait, t.Keepalive)
}
