package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"

	"sheaf/engine/aggregate"
	"sheaf/internal/testbed/results"
	"sheaf/tools/replay/msglog"
)

const (
	// Each kind of payload is measured on payloadCount messages, which are payloadInterval apart.
	payloadCount    = 10
	payloadInterval = 10 * time.Second
	// zstdTolerance is the factor by which sheaf may exceed zstd 3 on a payload that is not JSON.
	zstdTolerance = 1.15
)

// A Payload holds the bytes that the topics and bodies of a series of large messages take.
type Payload struct {
	Name       string  `json:"name"`
	Structured bool    `json:"structured"` // Structured is set for JSON.
	Plain      float64 `json:"plain"`
	Zstd3      float64 `json:"zstd_3"`
	Zstd19     float64 `json:"zstd_19"`
	Sheaf      float64 `json:"sheaf"`
}

// payloadColumns names the results of Payload.figures.
var payloadColumns = []string{"plain", "zstd 3", "zstd 19", "sheaf"}

// figures returns the sizes in kB.
func (p *Payload) figures() (texts []string) {
	for _, size := range []float64{p.Plain, p.Zstd3, p.Zstd19, p.Sheaf} {
		texts = append(texts, results.Figure(size/1e3))
	}
	return texts
}

// measurePayloads measures count messages of each kind.
func measurePayloads(count int) (all []Payload, err error) {
	for _, kind := range payloadKinds {
		p := Payload{Name: kind.name, Structured: kind.structured}
		messages, err := kind.messages(count)
		if err == nil {
			err = p.measure(messages)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", kind.name, err)
		}
		all = append(all, p)
	}
	return all, nil
}

// messages returns the same messages of one client each time.
func (k *payloadKind) messages(count int) (messages []msglog.Message, err error) {
	next := k.generate(rand.New(rand.NewPCG(1, 2)))
	for i := range count {
		m := msglog.Message{Time: payloadEpoch.Add(time.Duration(i) * payloadInterval), Topic: "plant/7/data"}
		if m.Payload, err = next(); err != nil {
			return nil, err
		}
		messages = append(messages, m)
	}
	return messages, nil
}

func (p *Payload) measure(messages []msglog.Message) error {
	report, err := replayFeed(messages, len(messages), window, false)
	if err != nil {
		return err
	}
	p.Sheaf = report.Where[aggregate.PartTopics.String()].BytesWire +
		report.Where[aggregate.PartBodies.String()].BytesWire
	for _, m := range messages {
		p.Plain += float64(len(m.Topic) + len(m.Payload))
	}
	if p.Zstd3, err = zstdStream(messages, 3); err != nil {
		return err
	}
	p.Zstd19, err = zstdStream(messages, 19)
	return err
}

// zstdStream returns the size of the topics and bodies in one zstd stream that is flushed after each message.
func zstdStream(messages []msglog.Message, level int) (float64, error) {
	var stream bytes.Buffer
	w, err := zstd.NewWriter(&stream, zstd.WithEncoderLevel(zstd.EncoderLevelFromZstd(level)),
		zstd.WithEncoderConcurrency(1), zstd.WithAllLitEntropyCompression(true))
	if err != nil {
		return 0, err
	}
	for _, m := range messages {
		if _, err := w.Write(slices.Concat([]byte(m.Topic), m.Payload)); err != nil {
			return 0, err
		}
		if err := w.Flush(); err != nil {
			return 0, err
		}
	}
	size := stream.Len()
	return float64(size), w.Close()
}

func payloadTable(all []Payload) *table {
	t := &table{
		title:   "kB of the topics and bodies of large messages",
		heading: slices.Concat([]string{"payload"}, payloadColumns),
		notes:   []string{"zstd: one stream, which is flushed after each message"},
	}
	for i := range all {
		t.add(slices.Concat([]string{all[i].Name}, all[i].figures())...)
	}
	return t
}

// missedPayloads lists the targets that the large messages miss.
func missedPayloads(all []Payload) (missed []string) {
	for _, p := range all {
		limit := zstdTolerance * p.Zstd3
		if p.Structured {
			limit = p.Zstd19
		}
		if p.Sheaf > limit {
			missed = append(missed, fmt.Sprintf("%s: %.0f B, must %.0f B", p.Name, p.Sheaf, limit))
		}
	}
	return missed
}
