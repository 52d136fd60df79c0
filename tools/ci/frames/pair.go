package main

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"math"
	"os"
	"reflect"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/wire"
	"sheaf/parsers/builtin"
	"sheaf/pcap"
)

// configurations are what each capture is replayed with. Zero values are the
// defaults of the core and of sheaf replay.
var configurations = []struct {
	name string
	edit func(*aggregate.Config)
}{
	{"default", func(*aggregate.Config) {}},
	{"some", limits(64, 32, 64<<10)}, // These limits cause evictions in large captures.
	{"few", limits(8, 8, 4<<10)},     // These limits cause evictions in all but the smallest.
	{"slow", func(c *aggregate.Config) {
		c.Window = 20 * time.Millisecond
		c.AckWait = 100 * time.Millisecond
		c.MaxIdle = time.Second
	}},
	{"content", func(c *aggregate.Config) { c.Similarity = aggregate.ByContent }},
}

// limits sets the limits on flows, templates and body bytes. It also limits a
// frame to 32 packets, and to 4 kB more than the largest packet. It sets the
// fields by index, because their names may differ between the two commits.
func limits(flows, templates, bodies uint64) func(*aggregate.Config) {
	return func(c *aggregate.Config) {
		limits := reflect.ValueOf(&c.Limits).Elem()
		for i, v := range []uint64{flows, templates, bodies, 32, 40 + 65535 + 4<<10} {
			limits.Field(i).SetUint(v)
		}
	}
}

// A pair connects two gateways in memory, and counts and hashes their frames.
type pair struct {
	ends          [2]*aggregate.Lane // ends is indexed by the direction in which the lane sends.
	frames, bytes [2]int
	packets       int // packets counts the rebuilt packets.
	frame         []byte
	content       hash.Hash
	times         hash.Hash
}

func newPair(edit func(*aggregate.Config)) (*pair, error) {
	p := &pair{content: sha256.New(), times: sha256.New()}
	cfg := aggregate.Config{Registry: builtin.Registry()}
	edit(&cfg)
	var err error
	for i := range p.ends {
		if p.ends[i], err = aggregate.NewLane(cfg); err != nil {
			return nil, fmt.Errorf("starting a lane: %w", err)
		}
		p.ends[i].SetSpare(int(wire.DefaultLimits.Model)) // Replay assumes this much spare memory too.
	}
	return p, nil
}

// add passes a packet to the gateway that sends in direction d.
func (p *pair) add(at time.Duration, d direction, packet []byte) error {
	if err := p.advance(at, false); err != nil {
		return err
	}
	if err := p.ends[d].Merger.Add(at, packet); err != nil {
		return err
	}
	return p.advance(at, true)
}

// advance sends the frames that are due before at, in order. If inclusive is
// set, it also sends those due exactly at that time.
func (p *pair) advance(at time.Duration, inclusive bool) error {
	for {
		d := -1
		next := at
		for i := range p.ends {
			due, _, ok := p.ends[i].Merger.Deadline()
			if ok && (due < next || (inclusive && due <= next && d < 0)) {
				d = i
				next = due
			}
		}
		if d < 0 {
			return nil
		}
		if err := p.flush(direction(d), next); err != nil {
			return err
		}
	}
}

// flush encodes a frame, counts and hashes it, and decodes it at the other end.
func (p *pair) flush(d direction, at time.Duration) error {
	_, why, _ := p.ends[d].Merger.Deadline()
	p.frame = p.ends[d].Merger.Flush(p.frame[:0], at, why)
	p.frames[d]++
	p.bytes[d] += len(p.frame)
	head := binary.BigEndian.AppendUint32([]byte{byte(d)}, uint32(len(p.frame)))
	p.content.Write(head)
	p.content.Write(p.frame)
	p.times.Write(binary.BigEndian.AppendUint64(head[:1], uint64(at)))
	packets, n, err := p.ends[1-d].Expander.Expand(p.frame)
	p.packets += len(packets)
	if err == nil && n != len(p.frame) {
		err = errors.New("bytes of a frame were left over")
	}
	return err
}

// line formats the counts and hashes. It omits the text of an error, which may
// differ between commits.
func (p *pair) line(fault error) string {
	end := ""
	if fault != nil {
		end = "\tfault"
	}
	return fmt.Sprintf("%s\tbytes %x\ttimes %x%s\n", p.counts(), p.content.Sum(nil), p.times.Sum(nil)[:8], end)
}

func (p *pair) counts() string {
	return fmt.Sprintf("up %d/%d\tdown %d/%d\tpackets %d",
		p.frames[up], p.bytes[up], p.frames[down], p.bytes[down], p.packets)
}

// replay prints one line per configuration for a capture. It stops reading at
// the first error.
func replay(out io.Writer, path, name string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	in, err := pcap.NewReader(file)
	if err != nil { // The file is not a capture, despite its name.
		_, err = fmt.Fprintf(out, "%s\tunreadable\n", name)
		return err
	}
	pairs := make([]*pair, len(configurations))
	for i, c := range configurations {
		if pairs[i], err = newPair(c.edit); err != nil {
			return err
		}
	}
	faults := make([]error, len(pairs))
	each := func(do func(*pair) error) {
		for i, p := range pairs {
			if faults[i] == nil {
				faults[i] = do(p)
			}
		}
	}
	var clock pcap.Clock
	flows := newDirections(builtin.Registry())
	for {
		packet, err := in.Next()
		if err != nil {
			break
		}
		if packet.Skip == pcap.SkipNone {
			at := clock.At(packet.Time)
			d := flows.of(packet.Data)
			each(func(p *pair) error { return p.add(at, d, packet.Data) })
		}
	}
	each(func(p *pair) error { return p.advance(math.MaxInt64, true) })
	for i, c := range configurations {
		if _, err := fmt.Fprintf(out, "%s\t%s\t%s", name, c.name, pairs[i].line(faults[i])); err != nil {
			return err
		}
	}
	return nil
}
