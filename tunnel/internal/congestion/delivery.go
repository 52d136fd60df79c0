package congestion

import "time"

// A SentDatagram describes a datagram that was sent outside QUIC. Its sender
// keeps it until it is acknowledged, lost or abandoned.
type SentDatagram struct {
	sent        time.Time
	size, ahead int
	delivered   int64
	train       train
}

// Sent returns when the datagram left, or the zero time for the zero value.
func (f SentDatagram) Sent() time.Time { return f.sent }

// A DatagramCount sums the number and size of datagrams.
type DatagramCount struct {
	packets, bytes int
	last           time.Time // last is when the latest of them was sent.
}

// Add counts a datagram.
func (t *DatagramCount) Add(f SentDatagram) {
	t.packets++
	t.bytes += f.size
	if f.sent.After(t.last) {
		t.last = f.sent
	}
}

// A Delivery reports which datagrams have arrived or were lost.
type Delivery struct {
	Arrived, Lost DatagramCount
	Abandoned     DatagramCount // The sender no longer waits for these to be acknowledged.
	// Newest is the datagram that arrived last, and RTT is its round trip or
	// zero.
	Newest SentDatagram
	RTT    time.Duration
	// ReturnQueue is the part of RTT that the acknowledgement spent in a queue.
	ReturnQueue time.Duration
}

// RecordDatagram records a datagram whose IP packet has the given size.
func (e *Estimator) RecordDatagram(now time.Time, size int) SentDatagram {
	f := SentDatagram{now, size, e.ahead(now), e.delivered, e.train.add(now, size, e.path)}
	e.path.InFlight += size
	return f
}

// RecordDelivery removes datagrams from the bytes in flight and updates the
// estimates.
func (e *Estimator) RecordDelivery(now time.Time, d Delivery) {
	e.path.InFlight -= d.Arrived.bytes + d.Lost.bytes + d.Abandoned.bytes
	e.delivered += int64(d.Arrived.bytes)
	if !d.Arrived.last.Before(e.moved) {
		e.window.round.bytes += d.Arrived.bytes
	}
	// If nothing that was sent after them has arrived, the losses suggest an outage.
	if d.RTT == 0 || d.Lost.last.Before(e.moved) {
		d.Lost = DatagramCount{}
	}
	e.window.lose(d.Lost.bytes, e.forward(now, d.RTT))
	if !d.Abandoned.last.Before(e.moved) {
		// A timeout counts as one loss. A very small window has no other way to notice one.
		e.window.lose(min(d.Abandoned.bytes, fullPacket), 0)
	}
	packets := d.Arrived.packets + d.Lost.packets
	for range min(packets, lossWindow) {
		e.sampleLoss(float64(d.Lost.packets) / float64(packets))
	}
	if f := d.Newest; d.RTT > 0 && !f.sent.Before(e.moved) {
		e.sample(now, d.RTT)
		e.returnQueue = d.ReturnQueue
		e.returnAt = now
		r := &e.window.round
		rtt := e.forward(now, d.RTT)
		r.paced = true
		r.most = max(r.most, rtt)
		r.wait = d.ReturnQueue + e.path.ReceiptInterval()
		r.excess = max(r.excess, rtt-e.path.MinRTT)
		newest := record{Size: f.size, sent: f.sent, ahead: f.ahead, train: f.train}
		e.rate.add(newest, int(e.delivered-f.delivered), now.Sub(f.sent))
		e.capacity = e.rate.estimate(e.path.MinRTT)
		e.window.arrived(now, newest, rtt)
		e.window.slowStart(d.Arrived.bytes, e.capacity)
		e.publishWindow()
	}
}

// forward returns a round trip without the queue on the return path, if that was measured recently.
// Sending less would not shorten that queue by much.
func (e *Estimator) forward(now time.Time, rtt time.Duration) time.Duration {
	if now.Sub(e.returnAt) > e.path.Timeout() {
		return rtt
	}
	return max(rtt-e.returnQueue, min(rtt, e.path.MinRTT))
}
