package config

import (
	"cmp"
	"errors"
	"fmt"
	"time"
)

// Rate is the [rate] table, or the rate of one [[peer]]: how much a peer may send. A frame
// of 20 bytes can stand for thousands of packets, so the link's own rate bounds nothing.
type Rate struct {
	Packets   int64    `toml:"packets"`   // a second; more are dropped; default 100,000
	Bytes     int64    `toml:"bytes"`     // of IP packets a second, likewise; default 125,000,000, which is 1 Gbit/s
	Processor float64  `toml:"processor"` // cores for rebuilding its frames; then they wait; default 0.5
	Burst     Duration `toml:"burst"`     // so long a time's worth of each may come at once; default 500ms
}

// DefaultRate is chosen above what one peer was measured to carry, 400 Mbit/s in 35,000
// packets a second, and so that a message to 50,000 subscribers passes at once.
var DefaultRate = Rate{Packets: 100_000, Bytes: 125_000_000, Processor: 0.5, Burst: Duration{500 * time.Millisecond, true}}

// or returns the rate with what is not written taken from another.
func (r Rate) or(def Rate) Rate {
	return Rate{cmp.Or(r.Packets, def.Packets), cmp.Or(r.Bytes, def.Bytes), cmp.Or(r.Processor, def.Processor), cmp.Or(r.Burst, def.Burst)}
}

// MinProcessor is the least share of a core that a peer can be given.
const MinProcessor = 0.01

func (r Rate) check() error {
	switch {
	case r.Packets < 0:
		return fmt.Errorf("rate: packets = %d: expected how many a second, 1 or more", r.Packets)
	case r.Bytes < 0:
		return fmt.Errorf("rate: bytes = %d: expected how many a second, 1 or more", r.Bytes)
	case r.Processor != 0 && !(r.Processor >= MinProcessor):
		return fmt.Errorf("rate: processor = %v: expected a number of cores, %v or more", r.Processor, MinProcessor)
	case r.Burst.Set && r.Burst.Duration == 0:
		return errors.New("rate: burst = 0 lets nothing pass: expected a time like 500ms")
	}
	return nil
}

// Memory is the [memory] table, in bytes.
type Memory struct {
	Peer    int64 `toml:"peer"`    // what each peer may make the gateway hold; default 64 MiB
	Process int64 `toml:"process"` // soft limit of the process; default: see Gateway.SetMemoryLimit

	Connections int64 `toml:"connections"` // of [terminate], [[forward]] and TLS servers together; default 512 MiB
}

func (m Memory) check() error {
	return cmp.Or(checkMemory("memory: peer", m.Peer), checkMemory("memory: process", m.Process), checkMemory("memory: connections", m.Connections))
}

func checkMemory(key string, bytes int64) error {
	if bytes != 0 && bytes < MinMemory {
		return fmt.Errorf("%s = %d: expected bytes, %d (%d MiB) or more", key, bytes, MinMemory, MinMemory>>20)
	}
	return nil
}

// MinMemory is the smallest memory limit that can be configured.
const MinMemory = 24 << 20

// PeerRate returns the rate limits of a peer, with every field set.
func PeerRate(c *Config, p *Peer) Rate { return p.Rate.or(c.Rate).or(DefaultRate) }
