package forecast

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"time"

	"sheaf/tools/replay"
	"sheaf/tools/replay/msglog"
)

// A Log makes a forecast from messages.
//
// Real clients stay connected, so their handshakes must not be scaled to a month. The clients therefore
// connect in a lead-in before the first message, and the bytes of the lead-in are subtracted.
type Log struct {
	cfg        Config
	spool      *spool
	start      time.Time
	gaps       gapMeter
	unassigned uint64
	replayed   uint64 // replayed counts the messages that Finish has read.
	isSplit    bool
	err        error
}

// NewLog returns a Log without messages. The caller must close it.
func NewLog(cfg Config) (*Log, error) {
	if cfg.Rule.kind == byAddress {
		return nil, errors.New("a message log has no addresses; use a topic level such as topic:2, or client")
	}
	return &Log{cfg: cfg, spool: newSpool(), gaps: gapMeter{unusual: cfg.Pause}}, nil
}

// Add takes the next message of a [msglog.Reader]. If that fails, Finish returns the error.
func (l *Log) Add(m msglog.Message) {
	if l.start.IsZero() {
		l.start = m.Time
	}
	l.gaps.add(m.Time.Sub(l.start))
	switch site, ok := l.cfg.Rule.siteOfMessage(m); {
	case !ok:
		l.unassigned++
	case l.err == nil:
		l.err = l.spool.add(site, m.Time.Sub(l.start), appendMessage(nil, m))
	}
}

// Finish returns the forecast for a log whose first and last messages are the given time apart.
func (l *Log) Finish(span time.Duration) (*Fleet, error) {
	if err := cmp.Or(l.err, l.checkRule(), checkLength(span)); err != nil {
		return nil, err
	}
	// Ten periodic messages span only nine periods, so one gap is added.
	length := span + l.gaps.usual(span)
	fleet, err := l.cfg.measureFleet(l.spool, period{length: length}, func(site string) (Usage, error) { return l.measure(site, length) })
	if err != nil {
		return nil, err
	}
	fleet.Unassigned, fleet.IsSplit, fleet.Interval = l.unassigned, l.isSplit, length-span
	return fleet, nil
}

// checkRule returns an error if the rule has matched no message.
func (l *Log) checkRule() error {
	switch {
	case len(l.spool.sites) > 0 || l.unassigned == 0:
		return nil
	case l.cfg.Rule.kind == byTopic:
		return errors.New("no topic has that many levels")
	}
	return errors.New("the log does not name its clients; use a topic level such as topic:2")
}

// Close removes the temporary file, if there is one.
func (l *Log) Close() { l.spool.close() }

// measure returns the usage of one site, without the lead-in.
func (l *Log) measure(site string, length time.Duration) (Usage, error) {
	clients, err := l.clientsOf(site)
	if err != nil {
		return Usage{}, err
	}
	leadIn, err := l.replay(clients, new(cursor), 0)
	if err != nil {
		return Usage{}, err
	}
	total, err := l.replay(clients, l.spool.open(site), length)
	if err != nil {
		return Usage{}, err
	}
	return Usage{Without: total.Without - leadIn.Without, With: total.With - min(leadIn.With, total.With)}, nil
}

// leadIn returns the length of the lead-in.
func (l *Log) leadIn() time.Duration { return cmp.Or(l.cfg.ClientKeepalive, time.Minute) }

// A client is a publisher, with the time within the lead-in at which it connects.
type client struct {
	name     string
	connects time.Duration
}

// clientsOf returns a site's clients in the order in which they connect. Each connects so that a ping
// would be due just after its first message. The clients then do not all ping at the same moment.
func (l *Log) clientsOf(site string) ([]client, error) {
	const margin = 500 * time.Millisecond
	var clients []client
	seen := make(map[string]bool)
	for records := l.spool.open(site); records.more(); {
		at, record, err := records.next()
		if err != nil {
			return nil, err
		}
		if name := parseMessage(record).Client; !seen[name] {
			seen[name] = true
			clients = append(clients, client{name, (at + margin) % l.leadIn()})
		}
	}
	slices.SortStableFunc(clients, func(a, b client) int { return cmp.Compare(a.connects, b.connects) })
	return clients, nil
}

// replay returns the usage of the lead-in and of the given time after it.
func (l *Log) replay(clients []client, records *cursor, length time.Duration) (Usage, error) {
	packets := msglog.NewSynthesiser(func() (msglog.Message, error) { return l.readMessage(records) })
	packets.Keepalive = l.cfg.ClientKeepalive
	packets.End = l.start.Add(length)
	origin := l.start.Add(-l.leadIn())
	for _, c := range clients {
		packets.Connect(origin.Add(c.connects), c.name)
	}
	r, err := replay.New(l.cfg.Replay)
	if err != nil {
		return Usage{}, err
	}
	for {
		p, err := packets.Next()
		if err == io.EOF {
			usage, isSplit, err := finish(r, l.leadIn()+length)
			l.isSplit = l.isSplit || isSplit
			return usage, err
		}
		if err != nil {
			return Usage{}, err
		}
		if err := r.Add(p.Time.Sub(origin), p.Data); err != nil {
			return Usage{}, err
		}
	}
}

// readMessage returns a site's next message, or io.EOF.
func (l *Log) readMessage(records *cursor) (msglog.Message, error) {
	if !records.more() {
		return msglog.Message{}, io.EOF
	}
	at, record, err := records.next()
	if err != nil {
		return msglog.Message{}, err
	}
	l.replayed++
	l.cfg.report(l.replayed, l.spool.records)
	m := parseMessage(record)
	m.Time = l.start.Add(at)
	return m, nil
}

// appendMessage encodes a message for the spool, without its time.
func appendMessage(dst []byte, m msglog.Message) []byte {
	dst = append(dst, m.QoS)
	for _, text := range [...]string{m.Client, m.Topic} {
		dst = binary.BigEndian.AppendUint16(dst, uint16(len(text)))
		dst = append(dst, text...)
	}
	return append(dst, m.Payload...)
}

// parseMessage decodes the result of appendMessage. The payload is borrowed from b.
func parseMessage(b []byte) msglog.Message {
	m := msglog.Message{QoS: b[0]}
	b = b[1:]
	for _, text := range [...]*string{&m.Client, &m.Topic} {
		end := 2 + int(binary.BigEndian.Uint16(b))
		*text, b = string(b[2:end]), b[end:]
	}
	m.Payload = b
	return m
}
