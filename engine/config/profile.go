package config

import (
	"fmt"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/tunnel/peering"
)

// Profile selects defaults for the keys that trade latency for bandwidth.
type Profile string

// These are the profiles. The empty string means ProfileDefault.
const (
	ProfileDefault Profile = "default"
	ProfileMetered Profile = "metered" // ProfileMetered is for links that are billed by volume.
)

// Check returns an error if p is unknown.
func (p Profile) Check() error {
	if p != "" && p != ProfileDefault && p != ProfileMetered {
		return fmt.Errorf("profile %q: expected %s or %s", p, ProfileDefault, ProfileMetered)
	}
	return nil
}

// Times holds the values that a profile controls. Zero means off.
type Times struct {
	Window, AckWait, PingWait, Keepalive time.Duration
}

// times returns the profile's defaults. Both profiles start with the same keepalive, because a
// longer one would lose the mapping of a NAT that times out after 30 s. They also share AckWait:
// a PUBACK, a host's delayed ACK and that ACK's wait must fit in TCP's minimum timeout of 200 ms.
func (p Profile) times() Times {
	if p == ProfileMetered {
		return Times{
			Window:    20 * time.Millisecond,
			AckWait:   100 * time.Millisecond,
			PingWait:  time.Second,
			Keepalive: peering.DefaultKeepAlive,
		}
	}
	lane := aggregate.Defaults()
	return Times{
		Window:    lane.Window,
		AckWait:   lane.AckWait,
		PingWait:  lane.PingWait,
		Keepalive: peering.DefaultKeepAlive,
	}
}

// Times returns the effective values. A key that is set overrides the profile.
func (c *Config) Times() Times {
	t := c.Profile.times()
	return Times{
		Window:    c.Window.or(t.Window),
		AckWait:   c.AckWait.or(t.AckWait),
		PingWait:  c.PingWait.or(t.PingWait),
		Keepalive: c.Keepalive.or(t.Keepalive),
	}
}

// String lists the values with their keys.
func (t Times) String() string {
	return fmt.Sprintf("window %v, ack_wait %v, ping_wait %v, keepalive %v",
		t.Window, t.AckWait, t.PingWait, t.Keepalive)
}
