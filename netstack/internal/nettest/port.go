package nettest

import (
	"bytes"
	"fmt"
	"math"
	"testing"
	"time"
)

// HangGuard bounds a wait for something that must happen. It is shorter than the timeouts of a dial
// and a handshake, so that those cannot end the wait instead.
const HangGuard = 20 * time.Second

// A Port is a TUN interface or a stack.
type Port interface {
	Read(bufs [][]byte, sizes []int) (int, error)
	Write(packets [][]byte) error
	BatchSize() int
	Close() error
}

// Buffers returns the arguments for a call to Read.
func Buffers(p Port) ([][]byte, []int) {
	bufs := make([][]byte, p.BatchSize())
	for i := range bufs {
		bufs[i] = make([]byte, math.MaxUint16)
	}
	return bufs, make([]int, len(bufs))
}

// ReadPackets returns copies of the next n or more packets that keep accepts.
func ReadPackets(t *testing.T, p Port, n int, keep func([]byte) bool) [][]byte {
	t.Helper()
	bufs, sizes := Buffers(p)
	var got [][]byte
	timer := time.AfterFunc(HangGuard, func() { p.Close() })
	defer timer.Stop()
	for len(got) < n {
		m, err := p.Read(bufs, sizes)
		if err != nil {
			t.Fatalf("after %d of %d packets: %v", len(got), n, err)
		}
		for i := range m {
			if b := bufs[i][:sizes[i]]; keep(b) {
				got = append(got, bytes.Clone(b))
			}
		}
	}
	return got
}

// EachMode runs a test with and without offloads.
func EachMode(t *testing.T, f func(t *testing.T, offload bool)) {
	for _, offload := range []bool{true, false} {
		t.Run(fmt.Sprintf("offload=%v", offload), func(t *testing.T) {
			NoLeaks(t)
			f(t, offload)
		})
	}
}
