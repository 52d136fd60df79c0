package lane

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/wire"
	"sheaf/parsers/builtin"
	"sheaf/tunnel"
)

// The peer writes some records and then a frame, one byte at a time. The frame is delivered if the epoch
// allows the records. Otherwise the epoch ends.
func TestRecordsBeforeAFrame(t *testing.T) {
	offer := wire.AppendOffer(nil, wire.Offer{Heartbeat: time.Minute})
	request := wire.AppendEcho(nil, wire.Echo{ID: 1})
	reply := wire.AppendEcho(nil, wire.Echo{Reply: true, Program: "v1"})
	for name, test := range map[string]struct {
		class   tunnel.Class
		records []byte
		allowed bool
	}{
		"none":                      {tunnel.ClassMessages, nil, true},
		"an offer and echoes":       {tunnel.ClassMessages, slices.Concat(offer, request, reply), true},
		"echoes on the bulk lane":   {tunnel.ClassBulk, slices.Concat(reply, request), true},
		"an offer after an echo":    {tunnel.ClassMessages, slices.Concat(reply, offer), false},
		"two offers":                {tunnel.ClassMessages, slices.Concat(offer, offer), false},
		"an offer on the bulk lane": {tunnel.ClassBulk, offer, false},
		"a note on the bulk lane":   {tunnel.ClassBulk, wire.AppendNote(nil, wire.Note{}), false},
		"a stamp":                   {tunnel.ClassBulk, []byte{wire.RecordStamp, 0, 3}, true},
		"a mark without datagrams":  {tunnel.ClassMessages, []byte{wire.RecordLack, 1}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				codec, err := aggregate.NewLane(aggregate.Config{Registry: builtin.Registry()})
				if err != nil {
					t.Fatal(err)
				}
				_ = codec.Merger.Add(0, udpPacket(1, 4000, "packet"))
				hello := NewHello([8]byte{}, false)
				says := codec.Merger.Flush(append(wire.AppendHello(nil, hello), test.records...), 0, aggregate.FlushEnd)

				b := newBenchWith(t, func(i int, l *Lane) {
					introduce(i, l)
					l.Class = test.class
				})
				defer b.stop()
				w := wirePair(0, 1<<16)
				b.next[0] <- w[0]
				for part := range slices.Chunk(says, 1) {
					_, _ = w[1].Write(part)
					synctest.Wait()
				}
				ended, delivered := b.ends[0].health.LastError(), len(b.received(0)) == 1
				if delivered != test.allowed || errors.Is(ended, ErrPeer) == test.allowed {
					t.Errorf("delivered: %v; the epoch ended for: %v", delivered, ended)
				}
			})
		})
	}
}
