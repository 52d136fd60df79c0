package tls

import (
	"fmt"
	"slices"
	"testing"
)

// threeRecords has a handshake record, an empty record of an unknown type, and an alert.
const threeRecords = "\x16\x03\x01\x00\x04abcd" + "\x63\x00\x00\x00\x00" + "\x15\x03\x03\x00\x02xy"

// scanHeaders describes the headers in a stream that arrives in pieces of the given size.
func scanHeaders(s *HeaderScanner, stream []byte, size int) (all []string) {
	start := 0
	for piece := range slices.Chunk(stream, size) {
		for at, h := range s.Scan(piece) {
			all = append(all, fmt.Sprintf("type %d, %d bytes at %d", h.Name(), h.FragmentLen(), start+at))
		}
		start += len(piece)
	}
	return all
}

func TestHeaderScannerSurvivesAnySplit(t *testing.T) {
	want := []string{"type 22, 4 bytes at 5", "type 99, 0 bytes at 14", "type 21, 2 bytes at 19"}
	for size := 1; size <= len(threeRecords); size++ {
		if got := scanHeaders(new(HeaderScanner), []byte(threeRecords), size); !slices.Equal(got, want) {
			t.Errorf("pieces of %d bytes: got %q, want %q", size, got, want)
		}
	}
}

func TestHeaderScannerSkips(t *testing.T) {
	for _, c := range []struct {
		what                    string
		before, gap, size, next int
	}{
		{"a part of a fragment", 6, 2, 0, 2},
		{"the rest of a fragment", 6, 3, 0, 2},
		{"a whole record", 6, 8, 5, 1},
		{"the rest of a header", 2, 7, 9, 2},
	} {
		var s HeaderScanner
		stream := []byte(threeRecords)
		scanHeaders(&s, stream[:c.before], 100)
		size := s.Skip(c.gap)
		if next := scanHeaders(&s, stream[c.before+c.gap:], 100); size != c.size || len(next) != c.next {
			t.Errorf("%s: got the size %d and then %q, want %d and %d headers", c.what, size, next, c.size, c.next)
		}
	}
}

func TestHeaderScannerDoesNotAllocate(t *testing.T) {
	stream, sum := []byte(threeRecords), 0
	allocations := testing.AllocsPerRun(10, func() {
		var s HeaderScanner
		for _, h := range s.Scan(stream) {
			sum += h.FragmentLen()
		}
	})
	if allocations != 0 {
		t.Errorf("got %v allocations, want none", allocations)
	}
}

func FuzzHeaderScanner(f *testing.F) {
	f.Add([]byte(threeRecords), uint8(2))
	f.Fuzz(func(t *testing.T, stream []byte, size uint8) {
		whole := scanHeaders(new(HeaderScanner), stream, len(stream)+1)
		if split := scanHeaders(new(HeaderScanner), stream, int(size)+1); !slices.Equal(split, whole) {
			t.Errorf("got %q in pieces, and %q at once", split, whole)
		}
	})
}
