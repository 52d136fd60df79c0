package config

import (
	"errors"
	"fmt"
	"time"

	"sheaf/engine/config/tomlvalue"
)

// Health is the [health] table. A hub turns its sites away while it cannot reach these servers.
type Health struct {
	Connect  Targets  `toml:"connect"`
	Interval Duration `toml:"interval"`
	Timeout  Duration `toml:"timeout"`
}

// Targets lists TCP servers as HOST:PORT.
type Targets []string

// UnmarshalTOML accepts a string or an array of strings.
func (t *Targets) UnmarshalTOML(b []byte) (err error) {
	if *t, err = tomlvalue.OneOrMore[string](b); err != nil {
		return errors.New("expected HOST:PORT in quotes, or a list of them")
	}
	return nil
}

const (
	maxHealthTargets = 16
	minHealthTime    = 100 * time.Millisecond
)

// HealthTimes returns the interval and the timeout of the check, or their defaults.
//
// Only sheaf itself needs this.
func HealthTimes(h *Health) (interval, timeout time.Duration) {
	return h.Interval.or(2 * time.Second), h.Timeout.or(time.Second)
}

// checkHealth validates the [health] table, if there is one.
func (c *Config) checkHealth() error {
	h := c.Health
	if h == nil {
		return nil
	}
	switch interval, timeout := HealthTimes(h); {
	case c.Listen == "":
		return errors.New("[health] has no effect on a gateway that does not listen: move the table to the hub")
	case len(h.Connect) == 0:
		return errors.New(`[health]: connect is missing: list the brokers to check, for example "10.2.0.10:1883"`)
	case len(h.Connect) > maxHealthTargets:
		return fmt.Errorf("[health]: connect lists %d servers: expected at most %d", len(h.Connect), maxHealthTargets)
	case interval < minHealthTime:
		return fmt.Errorf("[health]: interval = %q: expected %v to 1h", interval, minHealthTime)
	case timeout < minHealthTime:
		return fmt.Errorf("[health]: timeout = %q: expected %v to 1h", timeout, minHealthTime)
	}
	for _, target := range h.Connect {
		if host, port, ok := splitHostPort(target); !ok || host == "" || port == 0 {
			return fmt.Errorf("[health]: connect = %q: expected HOST:PORT, with a port from 1 to 65535", target)
		}
	}
	return nil
}
