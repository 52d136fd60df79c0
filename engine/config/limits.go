package config

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"sheaf/engine/limit/tablesize"
	"sheaf/engine/wire"
)

// Queue is the [queue] table, which bounds the packets that wait for a lane's encoder.
type Queue struct {
	Bytes int      `toml:"bytes" input:"size"`
	Time  Duration `toml:"time"`
}

const (
	// A packet that has waited longer than defaultQueueTime has probably been retransmitted.
	// Linux retransmits after 200 ms plus one round trip.
	defaultQueueTime = 500 * time.Millisecond
	// defaultQueueBytes holds defaultQueueTime of traffic at 67 Mbit/s.
	defaultQueueBytes = 4 << 20
)

// QueueLimits returns the limits of each lane's queue.
//
// Only sheaf itself needs this.
func QueueLimits(c *Config) (bytes int, age time.Duration) {
	return cmp.Or(c.Queue.Bytes, defaultQueueBytes), c.Queue.Time.or(defaultQueueTime)
}

// Rate limits what a peer may send. The link rate is no such limit, because a frame of 20 bytes
// can expand to thousands of packets.
type Rate struct {
	Packets   int64    `toml:"packets"`            // Packets is per second.
	Bytes     int64    `toml:"bytes" input:"rate"` // Bytes is per second, after decoding.
	Processor float64  `toml:"processor"`          // Processor is the number of CPU cores for decoding.
	Burst     Duration `toml:"burst"`              // Burst is the depth of the token buckets.
}

// DefaultRate allows each peer 1 Gbit/s, and lets a message to 50,000 subscribers pass in one
// burst.
var DefaultRate = Rate{
	Packets:   100_000,
	Bytes:     125_000_000,
	Processor: 0.5,
	Burst:     Duration{500 * time.Millisecond, true},
}

// MinProcessor is the smallest share of a CPU core that a peer can be given.
const MinProcessor = 0.01

// PeerRate returns the rate limits of a peer, with every field set.
//
// Only sheaf itself needs this.
func PeerRate(c *Config, p *Peer) Rate { return p.Rate.or(c.Rate).or(DefaultRate) }

// or fills the unset fields of r from def.
func (r Rate) or(def Rate) Rate {
	return Rate{
		cmp.Or(r.Packets, def.Packets),
		cmp.Or(r.Bytes, def.Bytes),
		cmp.Or(r.Processor, def.Processor),
		cmp.Or(r.Burst, def.Burst),
	}
}

func (r Rate) check() error {
	switch {
	case r.Packets < 0:
		return fmt.Errorf("rate: packets = %d: expected 1 or more per second", r.Packets)
	case r.Bytes < 0:
		return fmt.Errorf("rate: bytes = %d: expected 1 or more per second", r.Bytes)
	case r.Processor != 0 && !(r.Processor >= MinProcessor):
		return fmt.Errorf("rate: processor = %v: expected a number of cores, %v or more", r.Processor, MinProcessor)
	case r.Burst.Set && r.Burst.Duration == 0:
		return errors.New("rate: burst = 0 would block all traffic: expected a duration like 500ms")
	}
	return nil
}

// Memory is the [memory] table. All values are in bytes.
type Memory struct {
	Peer    int64 `toml:"peer" input:"size"`    // Peer is the budget of each peer.
	Process int64 `toml:"process" input:"size"` // Process is a soft limit for the process.

	// Connections is shared by all connections that end in the gateway.
	Connections int64 `toml:"connections" input:"size"`

	// Model and History bound the body model and the deduplication history of each lane and
	// direction. Nil selects the default, and 0 turns the feature off.
	Model   *int64 `toml:"model" input:"size"`
	History *int64 `toml:"history" input:"size"`
}

// MinMemory is the smallest memory limit that can be configured.
const MinMemory = 24 << 20

func (m Memory) check() error {
	return cmp.Or(checkMemory("memory: peer", m.Peer), checkMemory("memory: process", m.Process),
		checkMemory("memory: connections", m.Connections),
		checkSize("model", m.Model), checkSize("history", m.History))
}

func checkMemory(key string, bytes int64) error {
	if bytes != 0 && bytes < MinMemory {
		return fmt.Errorf("%s = %d: expected bytes, %d (%d MiB) or more", key, bytes, MinMemory, MinMemory>>20)
	}
	return nil
}

func checkSize(key string, bytes *int64) error {
	if bytes != nil && *bytes != int64(wire.FloorSize(*bytes)) {
		return fmt.Errorf("memory: %s = %d: expected 0, or a power of two from %d to %d bytes",
			key, *bytes, wire.MinSize, wire.MaxSize)
	}
	return nil
}

// Sizes returns the configured model and history sizes.
//
// Only sheaf itself needs this.
func Sizes(c *Config) tablesize.Sizes {
	size := func(bytes *int64) int64 {
		if bytes == nil {
			return 0
		}
		return cmp.Or(*bytes, -1)
	}
	return tablesize.Sizes{Model: size(c.Memory.Model), History: size(c.Memory.History)}
}

// checkReserved checks that the configured sizes leave a peer the smallest usable budget.
func (c *Config) checkReserved(p *Peer) error {
	need := MinMemory + Sizes(c).Reserved()
	if budget := cmp.Or(p.Memory, c.Memory.Peer, tablesize.DefaultBudget); budget < need {
		return fmt.Errorf(
			"memory: history and model need a budget of %d bytes, but peer %q has %d: raise memory.peer or the peer's own memory key",
			need, p.Name, budget)
	}
	return nil
}
