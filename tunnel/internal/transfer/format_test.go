package transfer

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"sheaf/tunnel/internal/congestion"
)

func TestRecordHeaders(t *testing.T) {
	const cursor = 1000
	for want, r := range map[string]record{
		"01":       {span: span{1000, 1001}},
		"fe":       {span: span{1000, 1254}},
		"ffff01":   {span: span{1000, 1255}},
		"00d00f14": {span: span{2000, 2010}},
		"00e80715": {span: span{1000, 1010}, repair: true},
	} {
		b := appendRecord(nil, r, cursor)
		if got, n, err := parseRecord(b, cursor); hex.EncodeToString(b) != want || got != r || n != len(b) || err != nil {
			t.Errorf("%+v is %x, want %s; it parses as %+v, %d, %v", r, b, want, got, n, err)
		}
		for i := 1; i < len(b); i++ {
			if _, n, err := parseRecord(b[:i], cursor); n != 0 || err != nil {
				t.Errorf("%x parses as %d bytes, %v", b[:i], n, err)
			}
		}
	}
	for _, text := range []string{"ff00", "000001", "ffffffffffffffffffff01", "00ffffffffffffffff7f02"} {
		b, _ := hex.DecodeString(text)
		if _, _, err := parseRecord(b, cursor); err != ErrProtocol {
			t.Errorf("parsing the record %s gives %v, want ErrProtocol", text, err)
		}
	}
}

func TestReceiptFormat(t *testing.T) {
	want := receipt{read: 100, probed: true, clock: 0x1234, newest: 250, delay: 2 * delayUnit, held: []span{{110, 120}, {200, 300}}}
	b := appendReceipt(nil, want)
	if got, ok := parseReceipt(b, nil); !ok || !reflect.DeepEqual(got, want) || hex.EncodeToString(b) != "12340564320a0a5064" {
		t.Errorf("%x parses as %+v, %v", b, got, ok)
	}
	if _, ok := parseReceipt(b[:len(b)-1], nil); ok {
		t.Error("half a span was accepted")
	}
}

func TestNumbersWrapAround(t *testing.T) {
	for _, near := range []int64{0, 1<<24 - 1, 1 << 24, 1<<40 + 5} {
		for _, distance := range []int64{-2 * maxCredit, -1, 0, 1, 2*maxCredit - 1} {
			if got := parseNumber(appendHeader(nil, firstType, near+distance), near); got != near+distance {
				t.Errorf("%d near %d parses as %d", near+distance, near, got)
			}
		}
	}
}

func TestReceiverBounds(t *testing.T) {
	placed := func(r *receiver, offset int64) error {
		return r.addRecords(append(appendRecord(nil, record{span: span{offset, offset + 1}}, -1), 0))
	}
	var r receiver
	if !r.addChunk(time.Time{}, minCredit-1, []byte{0}) || r.addChunk(time.Time{}, minCredit, []byte{0}) {
		t.Error("chunks do not end at the credit")
	}
	r = (receiver{})
	if placed(&r, minCredit-1) != nil || placed(&r, minCredit) != ErrProtocol {
		t.Error("records do not end at the credit")
	}
	r = receiver{}
	for i := range int64(maxSpans/2 + 1) {
		if accepted := r.addChunk(time.Time{}, 2*i+1, []byte{0}); accepted != (i < maxSpans/2) {
			t.Fatalf("chunk %d accepted: %v", i, accepted)
		}
	}
	for i := int64(maxSpans / 2); i <= maxSpans; i++ {
		if err := placed(&r, 2*i+1); (err == nil) != (i < maxSpans) {
			t.Fatalf("record %d: %v", i, err)
		}
	}
	if b := appendReceipt(nil, r.receipt(time.Time{}, 0)); len(b) > maxChunk {
		t.Errorf("the receipt has %d bytes", len(b))
	}
}

func TestReturnQueueIgnoresClockDrift(t *testing.T) {
	var p returnPath
	start := time.Unix(1, 0)
	for at := time.Duration(0); at < time.Hour; at += 100 * ms {
		var queue time.Duration
		if at%time.Minute > 50*time.Second {
			queue = 80 * ms
		}
		clock := uint16((at - at/5000) / clockUnit)
		if got := p.queue(start.Add(at+queue), clock); got > queue || got < queue-12*ms {
			t.Fatalf("at %v the queue is %v, want %v", at, got, queue)
		}
	}
}

// FuzzRecords checks that the split of the stream into reads makes no difference.
func FuzzRecords(f *testing.F) {
	f.Add([]byte("\x02ab\x00\x04\x04ef\x00\x02\x05cd\xff\x01g"), uint8(3))
	f.Fuzz(func(t *testing.T, b []byte, step uint8) {
		read := func(step int) (got []byte, ok bool) {
			var r receiver
			for rest := b; len(rest) > 0; rest = rest[min(step, len(rest)):] {
				if r.addRecords(rest[:min(step, len(rest))]) != nil {
					return nil, false
				}
			}
			got = make([]byte, len(b))
			return got[:r.take(got)], true
		}
		whole, ok := read(len(b))
		if split, splitOK := read(int(step) + 1); ok != splitOK || !bytes.Equal(whole, split) {
			t.Errorf("%x, %v in one read, and %x, %v in several", whole, ok, split, splitOK)
		}
	})
}

// FuzzReceipt checks that no receipt makes a sender lose count of its bytes in flight.
func FuzzReceipt(f *testing.F) {
	f.Add(appendReceipt(nil, receipt{read: maxChunk, probed: true, newest: 3 * maxChunk, held: []span{{3 * maxChunk, 4 * maxChunk}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, ok := parseReceipt(b, nil)
		if !ok {
			return
		}
		path, now := new(end), time.Unix(1, 0)
		s := sender{path: path}
		s.addChunks(now, make([]byte, 8*maxChunk))
		for range 6 {
			now = now.Add(time.Second)
			s.nextChunk(now, congestion.Path{Pace: 1e6})
		}
		p, _ := path.Estimates()
		s.receive(now.Add(time.Second), r, p)
		s.abandon(now)
		p, _ = path.Estimates()
		if p.InFlight != 0 {
			t.Errorf("%d bytes remain in flight", p.InFlight)
		}
	})
}
