package advice

import (
	"time"

	"sheaf/internal/linksize"
	"sheaf/internal/split/stream"
	"sheaf/tunnel"
)

// These constants follow packages thin and stream, and the tunnel's defaults.
const (
	thinOverhead = 46 // thinOverhead is what a thin datagram adds to a frame.
	framing      = 5  // framing is the part of a frame that a batch needs only once.
	bareAck      = 52 // bareAck is an acknowledgement in a packet of its own, on any transport.
	fullBatch    = linksize.FullBatch

	// An acknowledgement waits this long for a frame that can carry it, with and without thin datagrams.
	thinHold, streamHold = 250 * time.Millisecond, 25 * time.Millisecond
	// One-way messages ask for an acknowledgement if their frames are this far apart, or if the peer
	// has not been asked for most of a heartbeat.
	minAskGap, askInterval = 7500 * time.Millisecond, 45 * time.Second
)

// A model adds up what a lane's frames would cost on the link if they were sent by the rules of split
// mode. Its arrays are indexed by tunnel.Direction.
type model struct {
	bytes int64

	batchEnd      [2]time.Duration // batchEnd is when the current batch of one-way messages leaves.
	batchSize     [2]int
	answerBy      [2]time.Duration // Until answerBy, a frame can replace an acknowledgement that has been counted.
	reportBy      [2]time.Duration // reportBy is the same for a report on the stream.
	sentAt        [2]time.Duration
	askedAt       time.Duration
	reportAskedAt time.Duration // reportAskedAt is when a frame on the stream last needed a report.
}

// add counts a frame of some size and kind. A one-way frame may wait for the window, and a frame of
// kind 0 never asks for an acknowledgement.
func (m *model) add(now time.Duration, d tunnel.Direction, size int, kind stream.Kind, window time.Duration, link *Link) {
	overhead, hold := link.Overhead, streamHold
	if link.Thin {
		overhead, hold = thinOverhead, thinHold
	}
	if idle := now - max(m.sentAt[0], m.sentAt[1]); idle > tunnel.DefaultKeepAlive {
		m.bytes += 2 * bareAck * int64(idle/tunnel.DefaultKeepAlive)
	}
	gap := now - m.sentAt[d]
	waits := kind == stream.OneWay && window > 0
	if now < m.batchEnd[d] && m.batchSize[d]+size <= fullBatch {
		m.bytes += int64(max(size-framing, 0))
		m.batchSize[d] += max(size-framing, 0)
		if waits {
			return
		}
		m.batchEnd[d] = 0 // The batch, which has been counted, leaves with this frame.
	} else {
		m.bytes += int64(size + overhead)
		m.batchEnd[d] = 0
		if waits {
			m.batchEnd[d], m.batchSize[d] = now+window, size
		}
	}
	m.sentAt[d] = now
	if !link.Thin && kind != 0 {
		m.addReport(now, d, kind, link)
	}

	answers := !waits && now < m.answerBy[d]
	if answers {
		m.bytes, m.answerBy[d] = m.bytes-bareAck, 0
	}
	asks := !link.Thin || kind == stream.Request
	switch {
	case asks, answers:
	case kind == stream.Reply:
		asks = true
	case kind == stream.OneWay:
		asks = gap > max(minAskGap, 3*window/2) || now-m.askedAt > askInterval
	}
	if asks && now >= m.answerBy[1-d] {
		if d == tunnel.Sent {
			hold += link.RTT
		}
		m.bytes, m.answerBy[1-d], m.askedAt = m.bytes+bareAck, now+hold, now
	}
}

// addReport counts the report that follows a frame on the stream, and takes back one that the frame replaces.
func (m *model) addReport(now time.Duration, d tunnel.Direction, kind stream.Kind, link *Link) {
	cost := int64(link.Overhead + framing + bareAck)
	answers := now < m.reportBy[d]
	if answers {
		m.bytes, m.reportBy[d] = m.bytes-cost, 0
	}
	asks := !link.Reliable || kind == stream.Request
	switch {
	case asks, answers:
	case kind == stream.Reply:
		asks = true
	case kind == stream.OneWay:
		asks = now-m.reportAskedAt > askInterval
	}
	if asks && now >= m.reportBy[1-d] {
		m.reportAskedAt = now
		m.bytes, m.reportBy[1-d] = m.bytes+cost, now+link.ReportDelay
		if d == tunnel.Sent {
			m.reportBy[1-d] += link.RTT
		}
	}
}
