package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"sheaf/engine"
	"sheaf/engine/aggregate"
	"sheaf/parsers/builtin"
	"sheaf/pcap"
	"sheaf/tools/replay"
	"sheaf/tools/replay/msglog"
	"sheaf/tunnel"
)

// feedWindows lists the batching windows that are measured. The first is the default.
var feedWindows = []time.Duration{
	window, 20 * time.Millisecond, 100 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second,
}

const (
	// aheadShare is the share of feeds on which sheaf must need fewer bytes than the bridge.
	aheadShare = 0.8
	// windowTolerance is the factor by which a window may cost more than a shorter one.
	windowTolerance = 1.02
	// feedPasses is how often the encoder is timed. A pass is short, and its time varies twofold.
	feedPasses = 5
)

// A Feed holds the bytes per message of a message log, without connection set-up and keepalives.
type Feed struct {
	Name   string    `json:"name"`
	Plain  float64   `json:"plain"`
	Bridge float64   `json:"bridge"`
	Bodies float64   `json:"bodies"`      // Bodies is the part of Link[0] that codes topics and bodies.
	Link   []float64 `json:"link"`        // Link has an entry for each of feedWindows.
	Speed  float64   `json:"encode_mb_s"` // Speed is the MB of topics and bodies encoded per CPU second.
}

// measureFeeds measures the files in dir whose names contain ".jsonl".
func measureFeeds(dir string) (all []Feed, err error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		if name, _, ok := strings.Cut(file.Name(), ".jsonl"); ok {
			f := Feed{Name: name}
			if err := f.measure(filepath.Join(dir, file.Name())); err != nil {
				return nil, fmt.Errorf("%s: %w", file.Name(), err)
			}
			all = append(all, f)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no message logs named *.jsonl*", dir)
	}
	return all, nil
}

func (f *Feed) measure(path string) error {
	messages, err := loadFeed(path)
	if err != nil {
		return err
	}
	for _, w := range feedWindows {
		setUp, err := replayFeed(messages, 0, w, false)
		if err != nil {
			return err
		}
		whole, err := replayFeed(messages, len(messages), w, w == window)
		if err != nil {
			return err
		}
		n := float64(len(messages))
		f.Link = append(f.Link, float64(whole.BytesWire-setUp.BytesWire)/n)
		if w != window {
			continue
		}
		f.Plain = float64(whole.BytesIn-setUp.BytesIn) / n
		for _, part := range []string{aggregate.PartTopics.String(), aggregate.PartBodies.String()} {
			f.Bodies += (whole.Where[part].BytesWire - setUp.Where[part].BytesWire) / n
		}
		for _, v := range whole.Compare {
			if v.Name == replay.BridgeName {
				f.Bridge = float64(v.BytesWire) / n
			}
		}
	}
	f.Speed, err = feedSpeed(messages)
	return err
}

// feedSpeed measures the whole encoder, including its work on headers and ACKs.
func feedSpeed(messages []msglog.Message) (float64, error) {
	defer oneCore()()
	t, err := collectTrace(feedPackets(messages, len(messages)).Next)
	if err != nil {
		return 0, err
	}
	s, err := newSchedule(t.packets, nil)
	if err != nil {
		return 0, err
	}
	size := 0
	for _, m := range messages {
		size += len(m.Topic) + len(m.Payload)
	}
	var speeds []float64
	for range feedPasses {
		ends, err := s.lanes()
		if err != nil {
			return 0, err
		}
		c, err := s.runLanes(ends, t.packets, 0, processor())
		if err != nil {
			return 0, err
		}
		speeds = append(speeds, 1e3*float64(size)/float64(c.encode))
	}
	return spread(speeds).Median, nil
}

func loadFeed(path string) (messages []msglog.Message, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := pcap.Decompress(file)
	if err != nil {
		return nil, err
	}
	for log := msglog.NewReader(text, 0); ; {
		switch m, err := log.Next(); {
		case err == nil:
			messages = append(messages, m)
		case !errors.Is(err, io.EOF):
			return nil, err
		case len(messages) == 0:
			return nil, errors.New("the log is empty")
		default:
			return messages, nil
		}
	}
}

// feedPackets connects all clients of a feed in advance, and then sends its first n messages.
func feedPackets(messages []msglog.Message, n int) *msglog.Synthesiser {
	rest := messages[:n]
	packets := msglog.NewSynthesiser(func() (m msglog.Message, err error) {
		if len(rest) == 0 {
			return m, io.EOF
		}
		m = rest[0]
		rest = rest[1:]
		return m, nil
	})
	for _, m := range messages {
		packets.Connect(messages[0].Time.Add(-10*time.Second), m.Client)
	}
	return packets
}

// replayFeed replays the first n messages with the window w. With compare, the report includes the rivals.
func replayFeed(messages []msglog.Message, n int, w time.Duration, compare bool) (*replay.Report, error) {
	r, err := replay.New(replay.Config{
		Lane: aggregate.Config{Window: w, Registry: builtin.Registry()},
		Link: &replay.Link{
			Carrier:   tunnel.QUIC,
			RTT:       20 * time.Millisecond,
			Stall:     new(engine.Config).StallTime(),
			Datagrams: true,
		},
		Compare: compare,
	})
	if err != nil {
		return nil, err
	}
	_, _, err = r.Run(feedPackets(messages, n))
	report := r.Report("", err)
	if err == nil && !report.Exact() {
		err = errors.New(report.Difference)
	}
	return report, err
}

func feedTable(all []Feed) *table {
	t := &table{
		title:   "bytes per message of real payloads",
		heading: []string{"feed", "MB/s", "plain", "bridge", "bodies"},
		notes: []string{
			"MB/s: topics and bodies that the whole encoder takes per CPU second, at the median",
			"bodies: sheaf's bytes for topics and bodies; times: its link bytes with that window",
		},
	}
	for _, w := range feedWindows {
		t.heading = append(t.heading, w.String())
	}
	for _, f := range all {
		row := []string{f.Name}
		for _, v := range append([]float64{f.Speed, f.Plain, f.Bridge, f.Bodies}, f.Link...) {
			row = append(row, fmt.Sprintf("%.1f", v))
		}
		t.add(row...)
	}
	return t
}

// missedFeeds lists the targets that the feeds miss.
func missedFeeds(all []Feed) (missed []string) {
	ahead := 0
	for _, f := range all {
		least := f.Link[0]
		if least < f.Bridge {
			ahead++
		}
		for i, link := range f.Link {
			if link > windowTolerance*least {
				missed = append(missed, fmt.Sprintf("%s: %.1f B with a window of %v, but %.1f B with a shorter one",
					f.Name, link, feedWindows[i], least))
			}
			least = min(least, link)
		}
	}
	if float64(ahead) < aheadShare*float64(len(all)) {
		missed = append(missed, fmt.Sprintf("below the bridge on only %d of %d feeds", ahead, len(all)))
	}
	return missed
}
