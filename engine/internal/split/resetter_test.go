package split

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/tcpsegment"
	"sheaf/internal/core/split/stream"
	"sheaf/parsers/ip"
)

func TestResetter(t *testing.T) {
	const syn, ack, rst, expected = header.TCPFlagSyn, header.TCPFlagAck, header.TCPFlagRst, 4711
	type answers map[header.TCPFlags]header.TCPFlags
	key := stream.Key{Local: netip.MustParseAddrPort("10.1.0.5:4096"), Remote: broker}
	for name, test := range map[string]struct {
		answers        answers // answers stays the same, as if every reset were lost.
		inUse          bool
		resets, passed int
		rounds         time.Duration // rounds counts those that last until their timeout.
	}{
		"client behind a firewall":   {answers: answers{syn | ack: ack}, resets: probeRounds, rounds: probeRounds},
		"server behind a firewall":   {answers: answers{syn: ack}, resets: probeRounds, rounds: probeRounds},
		"client behind NAT":          {answers: answers{syn | ack: ack, syn: rst | ack}, resets: probeRounds, rounds: probeRounds},
		"server behind NAT":          {answers: answers{syn | ack: rst, syn: ack}, resets: probeRounds, rounds: probeRounds},
		"client that has closed":     {answers: answers{syn | ack: rst, syn: rst | ack}},
		"server that has closed":     {answers: answers{syn | ack: rst, syn: syn | ack}, resets: 1},
		"client that connects again": {answers: answers{syn | ack: syn, syn: ack}, passed: 2},
		"live connection":            {answers: answers{syn: ack}, inUse: true},
		"silent host":                {rounds: probeRounds},
	} {
		synctest.Test(t, func(t *testing.T) {
			parse := func(packet []byte) (*ip.Header, header.TCP) {
				h := new(ip.Header)
				if err := h.Parse(packet); err != nil {
					t.Fatal(err)
				}
				return h, h.Payload()
			}
			var resets, passed int
			r := newResetter(nil)
			r.write = func(packets [][]byte) {
				for _, packet := range packets {
					_, got := parse(packet)
					if got.Flags() == rst && got.SequenceNumber() == expected {
						resets++
					}
					h, answer := parse(tcpsegment.AppendSYN(nil, key.Local, key.Remote, false))
					answer.SetFlags(uint8(test.answers[got.Flags()]))
					answer.SetAckNumber(expected)
					if answer.Flags() != 0 && !r.input(key, h) {
						passed++
					}
				}
			}
			r.slots <- struct{}{}
			begin := time.Now()
			r.probe(t.Context(), key, func() bool { return test.inUse })
			if took := time.Since(begin); resets != test.resets || passed != test.passed || took != test.rounds*roundTimeout || len(r.probes) > 0 {
				t.Errorf("%s: %d resets and %d packets passed in %v, and %d probes are left", name, resets, passed, took, len(r.probes))
			}
		})
	}
}

func TestNewConnectionWaitsBrieflyForUnansweredProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keys []stream.Key
		for port := range uint16(maxProbes + 1) {
			keys = append(keys, stream.Key{Local: broker, Remote: netip.AddrPortFrom(netip.MustParseAddr("10.1.0.5"), 1+port)})
		}
		probed := 0
		r := newResetter(func([][]byte) { probed++ })
		begin := time.Now()
		r.probeNow(t.Context(), keys, func(key stream.Key) bool { return key == keys[0] })
		if took := time.Since(begin); took != urgentRounds*roundTimeout || probed != urgentRounds*(maxProbes-1) || len(r.probes) > 0 {
			t.Errorf("%d probes in %v, and %d are left", probed, took, len(r.probes))
		}
	})
}
