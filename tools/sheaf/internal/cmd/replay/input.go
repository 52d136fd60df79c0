package replay

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"time"

	"sheaf/pcap"
	"sheaf/tools/replay"
	"sheaf/tools/replay/msglog"
	"sheaf/tools/replay/parallel"
)

// An input supplies the packets of a capture or a message log.
type input struct {
	source  replay.Source       // For a message log, synthesise sets it.
	capture *pcap.Reader        // capture is nil for a message log.
	log     *msglog.Reader      // log is nil for a capture.
	packets *msglog.Synthesiser // packets is the source of a log.
	records int
	limits  *limits
	times   *gapTimeline // times closes the wrong gaps. It is nil while the times are surveyed.
	// isSparse is set for a log whose pings are too many to replay.
	isSparse bool
	batch    parallel.Batch
	// truncated, if set, receives the result of [pcap.Reader.Truncated] for each packet that was cut short.
	truncated func(head []byte, size int64)
}

// sniffLength is the size of a pcap file header, so detection never waits for a first packet.
const sniffLength = 24

// newInput detects the format of a file. Almost any text resembles the output of
// "mosquitto_sub -v", so an unlikely log is accepted only if a flag for logs was given.
func (r *runner) newInput(file io.Reader) (*input, error) {
	content, err := pcap.Decompress(file)
	if err != nil {
		return nil, err
	}
	head, _ := content.Peek(sniffLength) // The chosen reader reports a short or damaged file.
	if _, err := pcap.NewReader(bytes.NewReader(head)); errors.Is(err, pcap.ErrFormat) && len(head) > 0 {
		if sample, _ := content.Peek(msglog.SampleSize); r.opts.rate > 0 ||
			len(r.opts.fields) > 0 || msglog.IsLog(sample) {
			log := msglog.NewReader(content, r.opts.rate)
			log.SetFields(r.fields)
			return &input{log: log, limits: r.newLimits()}, nil
		}
	}
	capture, err := pcap.NewReader(content)
	if err != nil {
		return nil, err
	}
	return &input{source: capture, capture: capture, limits: r.newLimits()}, nil
}

// synthesise makes the log's packets the source, and passes each of its messages to observe.
func (in *input) synthesise(keepalive time.Duration, observe func(msglog.Message)) {
	in.packets = msglog.NewSynthesiser(func() (msglog.Message, error) {
		m, err := in.nextMessage()
		if err == nil {
			observe(m)
		}
		return m, err
	})
	in.packets.Keepalive = keepalive
	in.source = in.packets
}

// nextMessage returns the log's next message, with its corrected time.
func (in *input) nextMessage() (msglog.Message, error) {
	m, err := in.log.Next()
	if err != nil {
		return m, err
	}
	messages, _ := in.log.Counts()
	m.Time = in.times.At(int(messages), m.Time)
	return m, in.limits.checkMessage(m)
}

// Next implements replay.Source.
func (in *input) Next() (pcap.Packet, error) {
	p, err := in.source.Next()
	if err != nil {
		return p, err
	}
	in.records++
	if in.truncated != nil && p.Skip == pcap.SkipTruncated {
		in.truncated(in.capture.Truncated())
	}
	if in.times != nil && in.capture != nil && p.Skip == pcap.SkipNone {
		p.Time = in.times.At(in.records, p.Time)
		return p, in.limits.checkTime(p.Time)
	}
	return p, nil
}

// nameDevices gives the devices of a log the names of their clients.
func (in *input) nameDevices(devices []replay.DeviceReport) {
	names := maps.Collect(in.packets.Clients())
	for i := range devices {
		devices[i].Name = names[devices[i].Address]
	}
}

// Batch lets the replay of this input try the windows of split mode in parallel.
func (in *input) Batch() *parallel.Batch { return &in.batch }

// progress converts the bytes read to the bytes replayed, which are fewer because a log is read
// ahead for sorting.
func (in *input) progress(read int64) int64 {
	if in.log == nil || in.log.Buffered() == 0 {
		return read
	}
	messages, _ := in.log.Counts()
	return int64(float64(read) * float64(messages) / float64(messages+uint64(in.log.Buffered())))
}
