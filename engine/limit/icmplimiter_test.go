package limit

import (
	"encoding/binary"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/packet/packettest"
	"sheaf/parsers/ip"
)

// syn returns a packet of one of many flows.
func syn(flow int) []byte {
	p := packettest.UDP("10.1.0.7", "10.2.0.10")
	p[9] = ip.TCP
	binary.BigEndian.PutUint16(p[20:], uint16(flow))
	return p
}

func TestRepliesToOneFlow(t *testing.T) {
	ping := packettest.UDP("10.1.0.7", "10.2.0.10")
	ping[9], ping[20] = ip.ICMP, 8
	for _, p := range [][]byte{syn(1), packettest.UDP("10.1.0.7", "10.2.0.10"), packettest.UDP("fd01::7", "fd02::10"), ping} {
		r, n, h := NewICMPLimiter(), 0, packettest.Header(p)
		now := 5 * time.Second
		for range 1000 {
			if r.Allow(now, h, nil) {
				n++
			}
		}
		if n != ICMPFlowBurst {
			t.Errorf("%d answers at once", n)
		}
		if r.Allow(now+replyEvery-1, h, nil) || !r.Allow(now+replyEvery, h, nil) || r.Allow(now+replyEvery, h, nil) {
			t.Error("not one more after 100 ms")
		}
		n = 0
		for i := range 10_000 { // a packet each millisecond
			if r.Allow(now+2*replyEvery+time.Duration(i)*time.Millisecond, h, nil) {
				n++
			}
		}
		if n < 99 || n > 100+ICMPFlowBurst {
			t.Errorf("%d answers in 10 s", n)
		}
	}
}

// All clients of a link that ended are told, and told again when they try again.
func TestRepliesToMany(t *testing.T) {
	r := NewICMPLimiter()
	const clients = 2000
	for round := range 5 {
		now := time.Duration(round) * time.Second
		n := 0
		for c := range clients {
			if r.Allow(now, packettest.Header(syn(c)), nil) {
				n++
			}
		}
		if n < clients-2 { // a dozen would have to meet in one bucket
			t.Errorf("round %d: %d of %d answered", round, n, clients)
		}
	}
}

// However many flows there are, no more is answered than the bound, and they take
// no more memory.
func TestRepliesToAll(t *testing.T) {
	r := NewICMPLimiter()
	n := 0
	flood := func(now time.Duration) {
		for c := range 1 << 16 {
			if r.Allow(now, packettest.Header(syn(c)), nil) {
				n++
			}
		}
	}
	flood(0)
	if n != allReplyBurst {
		t.Errorf("%d answers at once", n)
	}
	flood(500 * time.Millisecond)
	if want := allReplyBurst + 5000; n != want {
		t.Errorf("%d answers after half a second, want %d", n, want)
	}
	h := packettest.Header(syn(1))
	if allocs := testing.AllocsPerRun(1000, func() { r.Allow(time.Hour, h, nil) }); allocs > 0 {
		t.Errorf("%v allocations", allocs)
	}
}

// A server forgets a half-open connection if one of its segments is answered with an error.
func TestNoReplyToHalfOpenConnections(t *testing.T) {
	for _, c := range []struct {
		flags   header.TCPFlags
		payload int
		want    bool
	}{
		{header.TCPFlagSyn, 0, true},
		{header.TCPFlagSyn | header.TCPFlagAck, 0, false},
		{header.TCPFlagAck, 0, false},
		{header.TCPFlagAck, 1, true},
	} {
		segment := make(header.TCP, header.TCPMinimumSize+c.payload)
		segment.Encode(&header.TCPFields{DataOffset: header.TCPMinimumSize, Flags: c.flags})
		p := append(syn(1)[:header.IPv4MinimumSize], segment...)
		header.IPv4(p).SetTotalLength(uint16(len(p)))
		if got := NewICMPLimiter().Allow(0, packettest.Header(p), nil); got != c.want {
			t.Errorf("flags %v with %d bytes: answered = %v", c.flags, c.payload, got)
		}
	}
}

func TestOneSiteCannotUseUpTheErrorsOfAnother(t *testing.T) {
	r := NewICMPLimiter()
	var flooded, quiet Bucket
	answered := func(reserve *Bucket, packets int) (n int) {
		for c := range packets {
			if r.Allow(0, packettest.Header(syn(c)), reserve) {
				n++
			}
		}
		return n
	}
	if a, b := answered(&flooded, 1<<18), answered(&quiet, 2*reserveBurst); a != allReplyBurst+reserveBurst || b != reserveBurst {
		t.Errorf("the flooded site got %d errors and the other %d", a, b)
	}
}
