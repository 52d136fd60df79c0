package forecast

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/parsers/builtin"
	"sheaf/tools/replay"
)

func TestLengthLimits(t *testing.T) {
	for length, valid := range map[time.Duration]bool{time.Second - 1: false, time.Second: true, maxLength: true, maxLength + 1: false} {
		if err := checkLength(length); (err == nil) != valid {
			t.Errorf("checkLength(%v) = %v, want success: %v", length, err, valid)
		}
	}
}

func TestMaxPackets(t *testing.T) {
	packet := []byte{0x45, 0, 0, 20, 0, 0, 0, 0, 64, 253, 0, 0, 10, 1, 1, 1, 10, 2, 0, 10}
	for packets, want := range map[int]error{2: nil, 3: ErrTooManyPackets} {
		c, err := NewCapture(Config{Replay: replay.Config{Lane: aggregate.Config{Registry: builtin.Registry()}}, MaxPackets: 2})
		if err != nil {
			t.Fatal(err)
		}
		for range packets {
			c.Add(0, netip.Addr{}, packet)
		}
		if _, err := c.Finish(time.Minute); !errors.Is(err, want) {
			t.Errorf("%d packets: got %v, want %v", packets, err, want)
		}
		c.Close()
	}
}
