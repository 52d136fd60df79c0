package split

import (
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/split/stream"
	"sheaf/internal/base/tcpsegment"
	"sheaf/parsers/ip"
)

func TestResetter(t *testing.T) {
	const syn, ack, rst, expected = header.TCPFlagSyn, header.TCPFlagAck, header.TCPFlagRst, 4711
	type answers map[header.TCPFlags]header.TCPFlags
	key := stream.Key{Local: netip.MustParseAddrPort("10.1.0.5:4096"), Remote: broker}
	for name, test := range map[string]struct {
		answers              answers // answers stays the same, as if every reset were lost.
		inUse                bool
		syns, resets, passed int64
		rounds               time.Duration // rounds counts those that last until their timeout.
	}{
		"host without a firewall":    {answers: answers{syn | ack: ack, syn: ack}, resets: 2, rounds: 1},
		"client behind a firewall":   {answers: answers{syn | ack: ack}, resets: 2, rounds: 1},
		"server behind a firewall":   {answers: answers{syn: ack}, syns: 1, resets: 2, rounds: 1},
		"client behind NAT":          {answers: answers{syn | ack: ack, syn: rst | ack}, resets: 2, rounds: 1},
		"server behind NAT":          {answers: answers{syn | ack: rst, syn: ack}, syns: 1, resets: 2, rounds: 1},
		"client that has closed":     {answers: answers{syn | ack: rst, syn: rst | ack}, syns: 1},
		"server that has closed":     {answers: answers{syn | ack: rst, syn: syn | ack}, syns: 1, resets: 1},
		"client that connects again": {answers: answers{syn | ack: syn, syn: ack}, passed: 1},
		"live connection":            {answers: answers{syn: ack}, inUse: true},
		"silent host":                {syns: maxRounds, rounds: maxRounds},
	} {
		synctest.Test(t, func(t *testing.T) {
			parse := func(packet []byte) (*ip.Header, header.TCP) {
				h := new(ip.Header)
				if err := h.Parse(packet); err != nil {
					t.Fatal(err)
				}
				return h, h.Payload()
			}
			var syns, resets, passed atomic.Int64
			r := newResetter(nil)
			r.write = func(packets [][]byte) {
				for _, packet := range packets {
					_, got := parse(packet)
					if got.Flags() == rst && got.SequenceNumber() == expected {
						resets.Add(1)
					}
					if got.Flags() == syn {
						syns.Add(1)
					}
					h, answer := parse(tcpsegment.AppendSYN(nil, key.Local, key.Remote, false))
					answer.SetFlags(uint8(test.answers[got.Flags()]))
					answer.SetAckNumber(expected)
					if answer.Flags() != 0 && !r.input(key, h) {
						passed.Add(1)
					}
				}
			}
			r.slots <- struct{}{}
			begin := time.Now()
			r.reset(t.Context(), key, func() bool { return test.inUse })
			got, want := [...]int64{syns.Load(), resets.Load(), passed.Load()}, [...]int64{test.syns, test.resets, test.passed}
			if took := time.Since(begin); got != want || took != test.rounds*roundTimeout || len(r.attempts) > 0 {
				t.Errorf("%s: %v SYNs, resets and passed packets in %v, and %d attempts are left", name, got, took, len(r.attempts))
			}
		})
	}
}

func TestNewConnectionWaitsBrieflyForUnansweredResets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keys []stream.Key
		for port := range uint16(maxAttempts + 1) {
			keys = append(keys, stream.Key{Local: broker, Remote: netip.AddrPortFrom(netip.MustParseAddr("10.1.0.5"), 1+port)})
		}
		var packets atomic.Int64
		r := newResetter(func([][]byte) { packets.Add(1) })
		begin := time.Now()
		r.resetNow(t.Context(), keys, func(key stream.Key) bool { return key == keys[0] })
		rounds := packets.Load() / 2 // An unanswered round has two.
		if took := time.Since(begin); took != urgentRounds*roundTimeout || rounds != urgentRounds*(maxAttempts-1) || len(r.attempts) > 0 {
			t.Errorf("%d rounds in %v, and %d are left", rounds, took, len(r.attempts))
		}
	})
}
