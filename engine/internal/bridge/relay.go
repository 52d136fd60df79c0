package bridge

import (
	"bufio"
	"cmp"
	"context"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/internal/base/mqttpacket"
	"sheaf/internal/store/bridgerecord"
)

const (
	// loginTimeout limits the wait for the central broker's CONNACK. mosquitto gives up at about the same time.
	loginTimeout = time.Minute
	// reassureInterval is less than half of the recipe's keepalive.
	reassureInterval = 10 * time.Second

	// mosquitto refuses a large message with codeTooLarge, for which other brokers close the connection,
	// because a PUBACK cannot have that code (MQTT 5.0 section 3.4.2.1).
	codeTooLarge, codeImplementation = 0x95, 0x83
)

// A side is the connection to one of the two brokers.
type side struct {
	conn net.Conn
	r    *bufio.Reader
	// mu keeps the packets of the two goroutines apart.
	mu sync.Mutex
	w  *bufio.Writer
}

func newSide(conn net.Conn) *side {
	return &side{conn: conn, r: bufio.NewReader(conn), w: bufio.NewWriter(conn)}
}

// send writes a packet, and everything before it.
func (s *side) send(packet []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _ = s.w.Write(packet) // Flush returns the error too.
	return s.w.Flush()
}

// pass copies the packet whose header has been read from another side. It may wait in the buffer.
func (s *side) pass(h mqttpacket.Header, from *side) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _ = s.w.Write(mqttpacket.AppendHeader(s.w.AvailableBuffer(), h)) // The next write returns the error too.
	for left := h.Length; left > 0; {
		if from.r.Buffered() == 0 {
			if err := s.w.Flush(); err != nil {
				return err
			}
		}
		part, err := from.r.Peek(min(left, max(from.r.Buffered(), 1)))
		if err != nil {
			return err
		}
		if _, err := s.w.Write(part); err != nil {
			return err
		}
		left -= len(part)
		_, _ = from.r.Discard(len(part)) // These bytes are in the buffer.
	}
	return nil
}

// next reads the next header. Before it may have to wait, it sends what it has passed to the other side.
func (s *side) next(other *side) (mqttpacket.Header, error) {
	const shortestHeader, longestHeader = 2, 5
	start, _ := s.r.Peek(min(s.r.Buffered(), longestHeader)) // These bytes are in the buffer.
	if len(start) < shortestHeader || len(start) < longestHeader && start[1] >= 0x80 {
		if err := other.send(nil); err != nil {
			return mqttpacket.Header{}, err
		}
	}
	return mqttpacket.ReadHeader(s.r)
}

// counters holds the totals of all relayed connections.
type counters struct{ answers, dropped atomic.Uint64 }

// A relay carries one connection of the bridge. It changes these things, and passes everything else on as it is:
//
//   - It asks the central broker to keep the session. mosquitto 2.0 cannot do that in MQTT 5, so the commands
//     of an outage would be lost.
//   - It keeps to the central broker's limit on messages in flight, which mosquitto 2.0.12 and earlier exceed.
//   - In MQTT 5, it refuses a message that the receiving broker would refuse for its size. Such a message would block
//     its queue, or keep its place among those in flight for ever. MQTT 3.1.1 has no way to refuse one.
//   - In MQTT 5, it prompts mosquitto 2.0, which stalls on expired messages. From mosquitto 2.1 it withholds the
//     acknowledgement of the state, at which that release deletes any queued message with the same identifier.
type relay struct {
	limits       bridgerecord.Relay
	counters     *counters
	site, centre *side
	isLevel5     bool
	maxMessage   int // maxMessage is the size of the largest packet that the central broker accepts.

	// inflight has an item for each message that awaits the central broker's acknowledgement.
	inflight chan struct{}
	// isWaiting is set while inflight is full, and the site's broker has more to send.
	isWaiting atomic.Bool
	// prompter is nil unless the site's broker needs one.
	prompter *prompter
	// withholdsAck is set until the first acknowledgement, if that must not reach the site's broker.
	withholdsAck bool
}

// login passes on the CONNECT and its answer, and reports whether the central broker has accepted it.
func (r *relay) login(c mqttpacket.Connect) (bool, error) {
	r.isLevel5 = c.Level == mqttpacket.Level5
	isRelease21 := c.Properties.Number(mqttpacket.TopicAliasMaximum) > 0 // Earlier bridges have no topic aliases.
	r.withholdsAck = isRelease21 && c.Flags&mqttpacket.FlagWill != 0     // A bridge with a will begins with its state.
	c.Properties = c.Properties.Without(mqttpacket.TopicAliasMaximum)    // A dropped message could define an alias.
	if c.Properties.Number(mqttpacket.ReceiveMaximum) == 0 {             // mosquitto sends 0 for no limit, which MQTT forbids.
		c.Properties = c.Properties.Without(mqttpacket.ReceiveMaximum)
	}
	if c.Flags&mqttpacket.FlagClean == 0 && c.Properties.Number(mqttpacket.SessionExpiry) == 0 {
		c.Properties = append(c.Properties.Without(mqttpacket.SessionExpiry), mqttpacket.KeepSession())
	}
	r.centre.conn.SetDeadline(time.Now().Add(loginTimeout))
	defer r.centre.conn.SetDeadline(time.Time{})
	if err := r.centre.send(mqttpacket.AppendConnect(nil, c)); err != nil {
		return false, err
	}
	body, err := mqttpacket.Read(r.centre.r, mqttpacket.CONNACK)
	if err != nil || len(body) < 2 {
		return false, cmp.Or(err, mqttpacket.ErrMalformed)
	}
	var properties mqttpacket.Properties
	if r.isLevel5 && len(body) > 2 { // A broker without MQTT 5 refuses in its own format.
		if properties, _, err = mqttpacket.ParseProperties(body[2:]); err != nil {
			return false, err
		}
		body = mqttpacket.AppendProperties(body[:2:2], properties.Without(mqttpacket.MaximumPacketSize, mqttpacket.TopicAliasMaximum))
	}
	r.maxMessage = int(min(properties.Number(mqttpacket.MaximumPacketSize), math.MaxInt32))
	window := min(cmp.Or(uint32(r.limits.MaxInflight), math.MaxUint16), cmp.Or(properties.Number(mqttpacket.ReceiveMaximum), math.MaxUint16))
	r.inflight = make(chan struct{}, window)
	if r.isLevel5 && !isRelease21 {
		r.prompter = newPrompter(int(window))
	}
	return body[1] == 0, r.site.send(mqttpacket.Append(nil, mqttpacket.CONNACK, 0, body...))
}

// run carries packets until either broker closes its connection, or ctx ends.
func (r *relay) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() {
		r.site.conn.Close()
		r.centre.conn.Close()
	})
	var all sync.WaitGroup
	start := func(part func() error) {
		all.Go(func() {
			defer cancel()
			_ = part() // The brokers log why a connection has ended.
		})
	}
	start(func() error { return r.carryMessages(ctx) })
	start(r.carryCommands)
	if r.prompter != nil {
		start(func() error { return r.prompter.run(ctx, r.site, r.isIdle) })
	}
	all.Wait()
}

func (r *relay) isIdle() bool { return len(r.inflight) == 0 }

// carryMessages carries the site's packets to the central broker.
func (r *relay) carryMessages(ctx context.Context) error {
	for {
		h, err := r.site.next(r.centre)
		switch {
		case err != nil:
		case isOversized(h, r.maxMessage):
			err = r.drop(h, r.site, r.centre)
		case h.Type == mqttpacket.PUBLISH && h.QoS() > 0:
			if err = r.awaitRoom(ctx); err == nil {
				err = r.centre.pass(h, r.site)
			}
		case h.Type == mqttpacket.PUBACK:
			err = r.passAck(h)
		default:
			err = r.centre.pass(h, r.site)
		}
		if err != nil {
			return err
		}
	}
}

// awaitRoom waits until another message may be in flight, and counts it.
func (r *relay) awaitRoom(ctx context.Context) error {
	if len(r.inflight) == cap(r.inflight) {
		if err := r.centre.send(nil); err != nil {
			return err
		}
		r.isWaiting.Store(true)
		defer r.isWaiting.Store(false)
	}
	select {
	case r.inflight <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// passAck passes on the site's acknowledgement of a command.
func (r *relay) passAck(h mqttpacket.Header) error {
	const codeAt = 2
	if h.Length > codeAt {
		start, err := r.site.r.Peek(codeAt + 1)
		if err != nil {
			return err
		}
		if start[codeAt] == codeTooLarge {
			r.counters.dropped.Add(1)
			start[codeAt] = codeImplementation
		}
	}
	return r.centre.pass(h, r.site)
}

// carryCommands carries the central broker's packets to the site.
func (r *relay) carryCommands() error {
	for reassuredAt := time.Now(); ; {
		h, err := r.centre.next(r.site)
		if err != nil {
			return err
		}
		// mosquitto's ping waits behind its backlog, so it gets an answer for as long as the central broker sends.
		if r.isWaiting.Load() && time.Since(reassuredAt) >= reassureInterval {
			reassuredAt = time.Now()
			if err := r.site.send(mqttpacket.Append(nil, mqttpacket.PINGRESP, 0)); err != nil {
				return err
			}
		}
		switch {
		case h.Type == mqttpacket.PUBACK, h.Type == mqttpacket.PUBCOMP:
			err = r.passAnswer(h)
		case r.isLevel5 && isOversized(h, r.limits.MaxCommand):
			err = r.drop(h, r.centre, r.site)
		default:
			err = r.site.pass(h, r.centre)
		}
		if err != nil {
			return err
		}
	}
}

// passAnswer passes on the central broker's acknowledgement of a message.
func (r *relay) passAnswer(h mqttpacket.Header) (err error) {
	if id, _ := r.centre.r.Peek(min(h.Length, 2)); len(id) == 2 && r.prompter != nil { // The next read returns the error.
		r.prompter.lastID.Store(uint32(id[0])<<8 | uint32(id[1]))
	}
	if r.withholdsAck {
		r.withholdsAck = false
		_, err = r.centre.r.Discard(h.Length)
	} else {
		err = r.site.pass(h, r.centre)
	}
	r.counters.answers.Add(1)
	select {
	case <-r.inflight:
	default: // It belongs to an earlier connection.
	}
	r.prompter.owe(0)
	return err
}

// isOversized reports whether a packet is a message above a limit, unless that is 0. The recipe uses no QoS 2.
func isOversized(h mqttpacket.Header, limit int) bool {
	return h.Type == mqttpacket.PUBLISH && h.QoS() < 2 && limit > 0 && h.Size() > limit
}

// drop discards the message whose header has been read, and tells its sender in MQTT 5 that it has failed.
func (r *relay) drop(h mqttpacket.Header, from, to *side) error {
	if err := to.send(nil); err != nil { // The message may take minutes to arrive.
		return err
	}
	_, ack, err := mqttpacket.SkipPublish(from.r, h)
	if err != nil {
		return err
	}
	r.counters.dropped.Add(1)
	if ack == nil {
		return nil
	}
	return from.send(mqttpacket.Append(nil, mqttpacket.PUBACK, 0, append(ack, codeImplementation)...))
}
