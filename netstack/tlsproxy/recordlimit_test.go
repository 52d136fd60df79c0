package tlsproxy

import (
	"slices"
	"testing"
)

// helloRecords returns a ClientHello with the extensions, in records of at most size bytes.
func helloRecords(extensions string, size int) (stream []byte) {
	body := slices.Concat(make([]byte, 34), []byte{0, 0, 2, 0x13, 1, 1, 0, 0, byte(len(extensions))}, []byte(extensions))
	for part := range slices.Chunk(append([]byte{1, 0, 0, byte(len(body))}, body...), size) {
		stream = append(append(stream, HandshakeRecord, 3, 1, 0, byte(len(part))), part...)
	}
	return stream
}

func TestRecordLimit(t *testing.T) {
	const fragment, size, other = "\x00\x01\x00\x01", "\x00\x1c\x00\x02", "\x00\x17\x00\x00"
	for extensions, want := range map[string]int{
		"":                                    16384,
		fragment:                              16384,
		fragment + "\x00":                     16384,
		fragment + "\x01":                     512,
		other + fragment + "\x04":             4096,
		fragment + "\x05":                     16384,
		size + "\x00\x3f":                     16384,
		size + "\x00\x40":                     63,
		size + "\xff\xff":                     16384,
		fragment + "\x02" + size + "\x40\x01": 1024,
	} {
		for _, split := range []int{1, 7, 255} {
			if got := RecordLimit(helloRecords(extensions, split)); got != want {
				t.Errorf("% x in records of %d: got %d, want %d", extensions, split, got, want)
			}
		}
	}
}

func FuzzRecordLimit(f *testing.F) {
	f.Add(helloRecords("\x00\x01\x00\x01\x03\x00\x1c\x00\x02\x00\x40", 30))
	f.Fuzz(func(t *testing.T, stream []byte) {
		if n := RecordLimit(stream); n < minRecordSizeLimit-1 || n > MaxRecordContent {
			t.Errorf("the limit is %d", n)
		}
	})
}

func TestChainFits(t *testing.T) {
	chain := [][]byte{make([]byte, 300), make([]byte, 194)}
	if !ChainFits(chain, 512) || ChainFits(chain, 511) {
		t.Error("a message of 512 bytes is misjudged")
	}
}
