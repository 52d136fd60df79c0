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
	split      splitUse
	err        error
}

// NewLog returns a Log without messages. The caller must close it.
func NewLog(cfg Config) (*Log, error) {
	if cfg.Rule.kind == byAddress {
		return nil, errors.New("a message log has no addresses; use a topic level such as topic:2, or client")
	}
	return &Log{cfg: cfg, spool: newSpool()}, nil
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
	length := l.Period(span)
	fleet, err := l.measureAll(length)
	if err != nil {
		return nil, err
	}

	fleet.Unassigned = l.unassigned
	fleet.Interval = length - span
	fleet.basis = basis{l.cfg, func(cfg Config) (*Fleet, error) {
		again := Log{cfg: cfg, spool: l.spool, start: l.start}
		return again.measureAll(length)
	}}
	return fleet, nil
}

// measureAll returns the months of all sites, if the log stands for the given time.
func (l *Log) measureAll(length time.Duration) (*Fleet, error) {
	fleet, err := measureFleet(l.spool, func(site string) (Usage, error) {
		runs, err := l.measure(site, length)
		return l.cfg.toMonth(sum(runs), length), err
	})
	if err != nil {
		return nil, err
	}
	l.split.describe(fleet)
	return fleet, nil
}

// Period returns the time for which a log stands whose first and last messages are the given time apart.
func (l *Log) Period(span time.Duration) time.Duration {
	return span + l.gaps.usual(span, l.cfg.unusualPause())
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

// measure returns the runs of one site, whose sum leaves out the lead-in.
func (l *Log) measure(site string, length time.Duration) ([]run, error) {
	clients, err := l.clientsOf(site)
	if err != nil {
		return nil, err
	}
	leadIn, err := l.replay(clients, new(cursor), 0, new(silenceCutter))
	if err != nil {
		return nil, err
	}
	leadIn.weight = -1

	var silences silenceCutter
	if l.cfg.SampleSilence {
		silences.keepalive = l.leadIn()
	}
	total, err := l.replay(clients, l.spool.open(site), length, &silences)
	if err != nil {
		return nil, err
	}
	idle, err := l.measureSilence(clients, &silences)
	return append([]run{total, leadIn}, idle...), err
}

// measureSilence returns the runs whose sum is the usage of idle clients in the time that was cut out.
func (l *Log) measureSilence(clients []client, s *silenceCutter) ([]run, error) {
	if s.cut == 0 {
		return nil, nil
	}
	settled, err := l.replay(clients, new(cursor), s.kept(), new(silenceCutter))
	if err != nil {
		return nil, err
	}
	total, err := l.replay(clients, new(cursor), s.kept()+s.sample(), new(silenceCutter))
	if err != nil {
		return nil, err
	}
	total.weight = float64(s.cut) / float64(s.sample())
	settled.weight = -total.weight
	return []run{total, settled}, nil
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

// replay replays the lead-in and the given time after it, apart from what is cut out of its silences.
func (l *Log) replay(clients []client, records *cursor, length time.Duration, silences *silenceCutter) (run, error) {
	var packets *msglog.Synthesiser
	packets = msglog.NewSynthesiser(func() (msglog.Message, error) {
		if records.more() {
			return l.readMessage(records, silences)
		}
		packets.End = l.start.Add(silences.at(length))
		return msglog.Message{}, io.EOF
	})
	packets.Keepalive = l.cfg.ClientKeepalive
	origin := l.start.Add(-l.leadIn())
	for _, c := range clients {
		packets.Connect(origin.Add(c.connects), c.name)
	}
	r, err := replay.New(l.cfg.Replay)
	if err != nil {
		return run{}, err
	}
	for {
		p, err := packets.Next()
		if err == io.EOF {
			return l.split.finish(r, packets.End.Sub(origin))
		}
		if err != nil {
			return run{}, err
		}
		if err := r.Add(p.Time.Sub(origin), p.Data); err != nil {
			return run{}, err
		}
	}
}

// readMessage returns a site's next message.
func (l *Log) readMessage(records *cursor, silences *silenceCutter) (msglog.Message, error) {
	at, record, err := records.next()
	if err != nil {
		return msglog.Message{}, err
	}
	l.replayed++
	l.cfg.report(l.replayed, l.spool.records)
	m := parseMessage(record)
	m.Time = l.start.Add(silences.at(at))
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
		*text = string(b[2:end])
		b = b[end:]
	}
	m.Payload = b
	return m
}
