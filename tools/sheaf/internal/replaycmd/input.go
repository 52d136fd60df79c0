package replaycmd

import (
	"bytes"
	"errors"
	"io"

	"sheaf/pcap"
	"sheaf/tools/replay"
	"sheaf/tools/replay/msglog"
)

// An input supplies the packets of a capture or a message log.
type input struct {
	source  replay.Source
	capture *pcap.Reader   // capture is nil for a message log.
	log     *msglog.Reader // log is nil for a capture.
	records int
}

// sniffLength is the size of a pcap file header, so detection never waits for a first packet.
const sniffLength = 24

// newInput detects the format of a file. Almost any text resembles the output of
// "mosquitto_sub -v", so that format is assumed only if a rate was given.
func newInput(file io.Reader, rate float64) (*input, error) {
	content, err := pcap.Decompress(file)
	if err != nil {
		return nil, err
	}
	head, _ := content.Peek(sniffLength) // The chosen reader reports a short or damaged file.
	if _, err := pcap.NewReader(bytes.NewReader(head)); errors.Is(err, pcap.ErrFormat) && len(head) > 0 && (rate > 0 || msglog.IsJSON(head)) {
		log := msglog.NewReader(content, rate)
		return &input{source: msglog.NewSynthesiser(log.Next), log: log}, nil
	}
	capture, err := pcap.NewReader(content)
	if err != nil {
		return nil, err
	}
	return &input{source: capture, capture: capture}, nil
}

// Next implements replay.Source.
func (in *input) Next() (pcap.Packet, error) {
	p, err := in.source.Next()
	if err == nil {
		in.records++
	}
	return p, err
}

// synthesised describes the message log, or returns nil for a capture.
func (in *input) synthesised() *replay.Synthesised {
	if in.log == nil {
		return nil
	}
	messages, clients := in.log.Counts()
	return &replay.Synthesised{Messages: messages, Clients: clients}
}
