package main

import (
	"fmt"
	"path/filepath"

	"sheaf/tools/internal/capgen"
)

// These are the speed targets. The times are for one core of a machine from 2020 or later.
const (
	targetEncode = 1500  // This is in ns per packet.
	targetDecode = 1000  // This is in ns per packet.
	targetAllocs = 0.001 // This is per packet. Only tables that are still growing may allocate.
)

// A Speed holds the nanoseconds and allocations per packet.
type Speed struct {
	Name         string  `json:"name"`
	Packets      int     `json:"packets"` // Packets is the number measured in one pass.
	Frames       int     `json:"frames"`
	Passes       int     `json:"passes"`
	Encode       Spread  `json:"encode_ns"`
	Decode       Spread  `json:"decode_ns"`
	Zstd         Spread  `json:"zstd_ns"`
	EncodeAllocs float64 `json:"encode_allocs"`
	DecodeAllocs float64 `json:"decode_allocs"`
	Ratio        float64 `json:"encode_zstd_ratio"` // Ratio compares the medians.
}

// A speedTrace is the traffic for one Speed.
type speedTrace struct {
	name string
	load func() (*trace, error)
}

// speedTraces returns the traffic to measure. Only the first trace has targets.
func speedTraces(o options) []speedTrace {
	var all []speedTrace
	if o.captures == "" {
		messages := 600
		if o.short {
			messages = 200
		}
		for _, m := range []struct {
			name     string
			workload capgen.Workload
			config   capgen.Config
		}{
			{"fanout-100", capgen.Fanout, capgen.Config{Clients: 100, Messages: messages}},
			{"telemetry-200", capgen.Telemetry, capgen.Config{Clients: 200, Messages: 20}},
			{"control-200", capgen.Control, capgen.Config{Clients: 200, Messages: 30}},
			{"mixed-50", capgen.Mixed, capgen.Config{Clients: 50, Messages: messages * 4}},
		} {
			all = append(all, speedTrace{m.name, func() (*trace, error) { return makeTrace(m.workload, m.config) }})
		}
		return all
	}
	names := []string{
		"mqtt-fanout-100-qos0", "mqtt-telemetry-200-qos1", "mqtt-control-200", "mqtt-mixed-50x20",
		"mqtt-fanout-10-qos0", "mqtt-fanout-100-qos1", "mqtt-fanout-500-qos0",
	}
	if o.short {
		names = names[:3]
	}
	for _, name := range names {
		path := filepath.Join(o.captures, "full", name+".pcap.gz")
		all = append(all, speedTrace{name, func() (*trace, error) { return loadTrace(path) }})
	}
	return all
}

// measureSpeed measures all traces. Those without targets get fewer passes.
func measureSpeed(o options) ([]Speed, error) {
	passes := 9
	others := 3
	if o.short {
		passes = 3
		others = 1
	}
	if o.passes > 0 {
		passes = o.passes
		others = o.passes
	}
	var all []Speed
	for i, st := range speedTraces(o) {
		t, err := st.load()
		if err != nil {
			return nil, err
		}
		n := passes
		if i > 0 {
			n = others
		}
		s, err := speedOf(st.name, t, n)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", st.name, err)
		}
		all = append(all, *s)
	}
	return all, nil
}

func speedOf(name string, t *trace, passes int) (*Speed, error) {
	src := t.packets
	warm := t.warmUp()
	s, err := newSchedule(src, nil)
	if err != nil {
		return nil, err
	}
	r := &Speed{Name: name, Passes: passes}
	var encode, decode, rival []float64
	for range passes {
		ends, err := s.lanes()
		if err != nil {
			return nil, err
		}
		c, err := s.runLanes(ends, src, warm, clock())
		if err != nil {
			return nil, err
		}
		z, err := s.runZstd(src, warm, clock())
		if err != nil {
			return nil, err
		}
		r.Packets = c.packets
		r.Frames = c.frames
		encode = append(encode, c.each(c.encode))
		decode = append(decode, c.each(c.decode))
		rival = append(rival, z.each(z.encode))
	}
	r.Encode = spread(encode)
	r.Decode = spread(decode)
	r.Zstd = spread(rival)
	r.Ratio = r.Encode.Median / r.Zstd.Median
	ends, err := s.lanes()
	if err != nil {
		return nil, err
	}
	c, err := s.runLanes(ends, src, warm, mallocs())
	r.EncodeAllocs = c.each(c.encode)
	r.DecodeAllocs = c.each(c.decode)
	return r, err
}

func (s *Speed) table() *table {
	t := &table{
		title: fmt.Sprintf("speed: one core, %s, %s packets in %s frames after the warm-up, %d passes",
			s.Name, grouped(s.Packets), grouped(s.Frames), s.Passes),
		heading: []string{"", "median ns/packet", "min ns/packet", "allocs/packet", "target", ""},
	}
	row := func(name string, v Spread, allocs, target string, met bool) {
		t.add(name, fmt.Sprintf("%.0f", v.Median), fmt.Sprintf("%.0f", v.Min), allocs, target, verdict(met))
	}
	row("encode (Add, Flush)", s.Encode, fmt.Sprintf("%.4f", s.EncodeAllocs),
		fmt.Sprintf("%d ns, 0 allocs", targetEncode), s.Encode.Median <= targetEncode && s.EncodeAllocs < targetAllocs)
	row("decode (Expand)", s.Decode, fmt.Sprintf("%.4f", s.DecodeAllocs),
		fmt.Sprintf("%d ns, 0 allocs", targetDecode), s.Decode.Median <= targetDecode && s.DecodeAllocs < targetAllocs)
	t.add("zstd SpeedDefault", fmt.Sprintf("%.0f", s.Zstd.Median), fmt.Sprintf("%.0f", s.Zstd.Min), "", "", "")
	t.add("encode / zstd", fmt.Sprintf("%.2f", s.Ratio),
		fmt.Sprintf("%.2f", s.Encode.Min/s.Zstd.Min), "", "below 1", verdict(s.Ratio < 1))
	return t
}

// otherSpeeds returns the table of the traces without targets.
func otherSpeeds(all []Speed) *table {
	t := &table{
		title: "speed of other traffic: one core, fastest pass, no targets",
		heading: []string{
			"", "packets/frame", "encode ns/packet", "decode ns/packet", "zstd ns/packet", "encode / zstd",
			"encode allocs/packet", "decode allocs/packet",
		},
	}
	for i := range all {
		s := &all[i]
		t.add(s.Name, fmt.Sprintf("%.0f", float64(s.Packets)/float64(max(s.Frames, 1))),
			fmt.Sprintf("%.0f", s.Encode.Min), fmt.Sprintf("%.0f", s.Decode.Min), fmt.Sprintf("%.0f", s.Zstd.Min),
			fmt.Sprintf("%.2f", s.Encode.Min/s.Zstd.Min),
			fmt.Sprintf("%.4f", s.EncodeAllocs), fmt.Sprintf("%.4f", s.DecodeAllocs))
	}
	return t
}

// missed returns the missed targets. Hard ones apply on every machine, and soft ones are times.
func (s *Speed) missed() (hard, soft []string) {
	for _, a := range []struct {
		name string
		v    float64
	}{{"encode", s.EncodeAllocs}, {"decode", s.DecodeAllocs}} {
		if a.v >= targetAllocs {
			hard = append(hard, fmt.Sprintf("%s allocates %.4f objects a packet, target 0", a.name, a.v))
		}
	}
	if s.Encode.Median > targetEncode {
		soft = append(soft, fmt.Sprintf("encode takes %.0f ns a packet, target %d ns", s.Encode.Median, targetEncode))
	}
	if s.Decode.Median > targetDecode {
		soft = append(soft, fmt.Sprintf("decode takes %.0f ns a packet, target %d ns", s.Decode.Median, targetDecode))
	}
	if s.Ratio >= 1 {
		soft = append(soft, fmt.Sprintf("encode takes %.2f times as long as zstd, target below 1", s.Ratio))
	}
	return hard, soft
}
