package transfer

import (
	"bytes"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/tunnel/internal/socket"
)

func TestIsRun(t *testing.T) {
	packet := func(typ byte, size int) []byte { return append([]byte{typ}, make([]byte, size-1)...) }
	const full, chunk = overhead + maxChunk, firstType
	for name, c := range map[string]struct {
		packets [][]byte
		want    bool
	}{
		"chunks":           {[][]byte{packet(chunk, full), packet(chunk, full), packet(chunk, overhead+1)}, true},
		"the other lane's": {[][]byte{packet(chunk|classBit, 100), packet(chunk|classBit, 100)}, true},
		"two lanes":        {[][]byte{packet(chunk, 100), packet(chunk|classBit, 100)}, false},
		"receipts":         {[][]byte{packet(chunk|receiptBit, 100), packet(chunk|receiptBit, 100)}, false},
		"a receipt last":   {[][]byte{packet(chunk, 100), packet(chunk|receiptBit, 50)}, false},
		"QUIC last":        {[][]byte{packet(chunk, 100), packet(0x40, 50)}, false},
		"an empty chunk":   {[][]byte{packet(chunk, 100), packet(chunk, overhead)}, false},
		"too long":         {[][]byte{packet(chunk, full+1), packet(chunk, full)}, false},
	} {
		if got := IsRun(slices.Concat(c.packets...), len(c.packets[0])); got != c.want {
			t.Errorf("%s: IsRun reports %v, want %v", name, got, c.want)
		}
	}
}

// A forged chunk in a run costs only itself, and repeated ones are reported.
func TestReceiveRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newPair(t, broadband, broadband, 1)
		var chunks [][]byte
		a.locked(func() {
			a.fault = func(packet []byte) []time.Duration {
				if len(packet) == socket.MaxPayload {
					chunks = append(chunks, packet)
				}
				return nil
			}
		})
		data := noise(20 * maxChunk)
		go func() { _, _ = a.Write(data) }()
		time.Sleep(broadband.Delay)

		var run []byte
		a.locked(func() { run = slices.Concat(chunks[:4]...) })
		receive := func(what string, run []byte, wantLargest, wantRepeated int) {
			t.Helper()
			repeated := 0
			largest := b.ReceiveRun(run, socket.MaxPayload, func(size int) { repeated += size })
			if largest != wantLargest || repeated != wantRepeated {
				t.Errorf("%s: the largest new chunk has %d bytes and %d are repeated, want %d and %d",
					what, largest, repeated, wantLargest, wantRepeated)
			}
		}

		forged := bytes.Clone(run)
		forged[socket.MaxPayload+100] ^= 1
		receive("with a forgery", forged, socket.MaxPayload, 0)
		receive("without it", bytes.Clone(run), socket.MaxPayload, 3*socket.MaxPayload)
		receive("once more", run, 0, 4*socket.MaxPayload)

		got := make([]byte, 4*maxChunk)
		_ = b.SetReadDeadline(time.Now().Add(ms))
		if _, err := io.ReadFull(b, got); err != nil || !bytes.Equal(got, data[:len(got)]) {
			t.Errorf("the stream has other bytes than were sent: %v", err)
		}
	})
}
