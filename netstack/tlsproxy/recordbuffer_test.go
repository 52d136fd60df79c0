package tlsproxy

import (
	"slices"
	"testing"
)

// recordsOf returns records whose contents have the given sizes.
func recordsOf(sizes ...int) (b []byte) {
	for _, size := range sizes {
		b = append(b, 23, 3, 3, byte(size>>8), byte(size))
		b = append(b, make([]byte, size)...)
	}
	return b
}

// readAll returns the sizes of the reads that take all of the input with a buffer of the given size.
func readAll(input []byte, size int) (reads []int) {
	var unread recordBuffer
	for buffer := make([]byte, size); len(input) > 0 && !slices.Contains(reads, 0); {
		n := copy(unread.clip(buffer), input)
		unread.add(buffer[:n])
		for unread.record() != nil {
			unread.drop()
		}
		input, reads = input[n:], append(reads, n)
	}
	return reads
}

func TestReadsEndWithTheirRecords(t *testing.T) {
	const fits = readAhead - recordHeaderSize
	for name, tt := range map[string]struct{ sizes, reads []int }{
		"small and empty records": {[]int{20, 0, 30}, []int{65}},
		"at the read-ahead":       {[]int{fits, 20}, []int{readAhead, 25}},
		"past the read-ahead":     {[]int{fits + 1, 20}, []int{readAhead, 1, 25}},
		"a divided header":        {[]int{fits - 2, 5000, 20}, []int{readAhead, 3, 5000, 25}},
		"the largest records":     {[]int{16384, 16384}, []int{readAhead, 16384 - fits, readAhead, 16384 - fits}},
	} {
		if got := readAll(recordsOf(tt.sizes...), 1<<16); !slices.Equal(got, tt.reads) {
			t.Errorf("%s: the reads are %v, want %v", name, got, tt.reads)
		}
	}
}

// Any input can be read to its end, even if it is not TLS.
func FuzzRecordBuffer(f *testing.F) {
	f.Add(recordsOf(0, 3, 2000), uint16(2))
	f.Add([]byte("INFO {}\r\n"), uint16(0))
	f.Fuzz(func(t *testing.T, input []byte, size uint16) {
		if reads := readAll(input, 1+int(size)); slices.Contains(reads, 0) {
			t.Errorf("an empty read: %v", reads)
		}
	})
}
