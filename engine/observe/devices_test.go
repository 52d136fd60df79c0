package observe

import (
	"fmt"
	"net/netip"
	"testing"

	"sheaf/engine/status"
	"sheaf/tunnel"
)

func deviceNumber(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
}

// Counts are exact up to the limit. Beyond it, a heavy client is still found among many light ones.
func TestDevices(t *testing.T) {
	for _, limit := range []int{2, 3, 8, maxStatusDevices, maxStatusDevices + 1, maxDevices} {
		d := Devices{limit: limit % maxDevices}
		for i := range 2 * limit {
			d.Count(deviceNumber(i/2), tunnel.Direction(i%2), 1, 40+i%2*20)
		}
		for i, got := range d.Status() {
			want := status.Device{Address: deviceNumber(i), Packets: 2, Bytes: 100, BytesSent: 40, BytesReceived: 60}
			if rest := uint64(limit - i); i == maxStatusDevices {
				want = status.Device{Packets: 2 * rest, Bytes: 100 * rest, BytesSent: 40 * rest, BytesReceived: 60 * rest}
			}
			if got != want {
				t.Fatalf("%d slots: %v, want %v", limit, got, want)
			}
		}
		heavy := netip.IPv6Loopback()
		for i := range 20000 {
			d.Count(deviceNumber(limit+i), tunnel.Sent, 1, 50)
			d.Count(heavy, tunnel.Received, 1, 60)
		}
		list, sum := d.Status(), 0
		for _, s := range list {
			sum += int(s.Bytes)
		}
		if list[0].Address != heavy || list[0].Packets < 18000 || sum != 100*limit+110*20000 || len(d.clients.index) != limit {
			t.Errorf("%d slots: %v first, %d bytes, %d known", limit, list[0], sum, len(d.clients.index))
		}
	}
}

func BenchmarkDevices(b *testing.B) {
	for _, n := range []int{1000, 100000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			b.ReportAllocs()
			var d Devices
			for i := 0; b.Loop(); i++ {
				d.Count(deviceNumber(i%n), tunnel.Sent, 1, 100)
			}
		})
	}
}
