package main

import (
	"fmt"
	"io"
	"runtime"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"sheaf/engine/aggregate"
)

// A gauge returns a growing reading of time or allocations. The codec is measured with gauges and
// not with [testing.B], because encoding and decoding alternate for each frame and are reported
// separately. Stopping a benchmark's timer that often would take longer than the frames do.
type gauge func() uint64

// clock returns a gauge of elapsed nanoseconds.
func clock() gauge {
	start := time.Now()
	return func() uint64 { return uint64(time.Since(start)) }
}

// processor returns a gauge of the process's CPU time in nanoseconds. It is for differences that would
// vanish in the elapsed time of a busy machine.
func processor() gauge {
	return func() uint64 {
		var t unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t); err != nil {
			panic(err) // This clock exists on every system for which the file compiles.
		}
		return uint64(t.Nano())
	}
}

// mallocs returns a gauge of allocated objects.
func mallocs() gauge {
	var m runtime.MemStats
	return func() uint64 {
		runtime.ReadMemStats(&m)
		return m.Mallocs
	}
}

// A cost holds a gauge's readings for a number of packets.
type cost struct {
	packets, frames int
	bytes           int // bytes is the total size of the frames.
	encode, decode  uint64
}

func (c *cost) each(v uint64) float64 { return float64(v) / float64(max(c.packets, 1)) }

// runLanes runs a source through new lanes. It measures the frames that follow the first warm packets.
func (s *schedule) runLanes(ends [2]*aggregate.Lane, src source, warm int, g gauge) (cost, error) {
	var c cost
	frame := make([]byte, 0, 1<<16)
	bytes := 0
	err := s.frames(src, func(st *step, b *batch) error {
		merger := &ends[st.dir].Merger
		expander := &ends[1-st.dir].Expander
		start := g()
		from := 0
		for i, to := range b.ends {
			_ = merger.Add(b.at[i], b.bytes[from:to])
			from = to
		}
		frame = merger.Flush(frame[:0], st.now, st.why)
		middle := g()
		packets, _, err := expander.Expand(frame)
		end := g()
		if err != nil {
			return err
		}
		if len(packets) != len(b.ends) {
			return fmt.Errorf("a frame of %d packets gave %d", len(b.ends), len(packets))
		}
		bytes += len(frame)
		if st.after > warm {
			c.frames++
			c.bytes += len(frame)
			c.packets += len(packets)
			c.encode += middle - start
			c.decode += end - middle
		}
		return nil
	})
	if err == nil && bytes != s.bytes {
		err = fmt.Errorf("the frames have %d bytes, as planned %d", bytes, s.bytes)
	}
	return c, err
}

// runZstd compresses the packets of each direction as one stream, flushed at
// every frame.
func (s *schedule) runZstd(src source, warm int, g gauge) (cost, error) {
	var c cost
	var streams [2]*zstd.Encoder
	for i := range streams {
		var err error
		streams[i], err = zstd.NewWriter(io.Discard, zstd.WithEncoderLevel(zstd.SpeedDefault),
			zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false))
		if err != nil {
			return c, err
		}
		defer streams[i].Close()
	}
	return c, s.frames(src, func(st *step, b *batch) error {
		z := streams[st.dir]
		start := g()
		_, err := z.Write(b.bytes)
		if err == nil {
			err = z.Flush()
		}
		if st.after > warm {
			c.encode += g() - start
			c.frames++
			c.packets += len(b.ends)
		}
		return err
	})
}

// A Spread summarises one figure over several passes.
type Spread struct {
	Median float64 `json:"median"`
	Min    float64 `json:"min"`
}

func spread(v []float64) Spread {
	v = slices.Sorted(slices.Values(v))
	n := len(v)
	return Spread{Median: (v[(n-1)/2] + v[n/2]) / 2, Min: v[0]}
}
