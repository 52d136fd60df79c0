//go:build linux

package tun

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/netstack/internal/nettest"
	"sheaf/netstack/internal/packet"
)

// offloaded prefixes packet with a virtio header that requests checksum completion, as a read would return it.
func offloaded(kind uint8, size, start, at uint16, packet []byte) []byte {
	b, _ := binary.Append([]byte{unix.VIRTIO_NET_HDR_F_NEEDS_CSUM, kind}, binary.NativeEndian, []uint16{0, size, start, at})
	return append(b, packet...)
}

func split(read []byte) (packets [][]byte, ok bool) {
	var s splitter
	ok = s.load(read)
	for dst := make([]byte, packet.MaxSize); s.more(); {
		packets = append(packets, bytes.Clone(dst[:s.next(dst)]))
	}
	return packets, ok
}

func TestSplitTCP(t *testing.T) {
	for kind, s := range map[uint8]nettest.Segment{
		unix.VIRTIO_NET_HDR_GSO_TCPV4: {},
		unix.VIRTIO_NET_HDR_GSO_TCPV6: {Src: nettest.Client6, Dst: nettest.Server6, Flow: 7},
	} {
		for _, length := range []int{1, 999, 1000, 1998, packet.MaxSize - 64} {
			const size, last = 999, header.TCPFlagAck | header.TCPFlagPsh | header.TCPFlagFin
			s.ID, s.Seq, s.Flags, s.Options = 0xFFFF, 1<<32-5, last, []byte{1, 1, 1, 0}
			s.Payload = bytes.Repeat([]byte("0123456"), length)[:length]
			got, _ := split(offloaded(kind, size, 0, 0, s.Bytes()))
			var want [][]byte
			for s.Payload = range slices.Chunk(s.Payload, size) {
				s.Flags = last
				if (len(want)+1)*size < length {
					s.Flags = header.TCPFlagAck
				}
				want = append(want, s.Bytes())
				s.ID, s.Seq = s.ID+1, s.Seq+size
			}
			if !slices.EqualFunc(got, want, bytes.Equal) {
				t.Errorf("type %d, %d bytes: %d packets that are not the %d of a host", kind, length, len(got), len(want))
			}
		}
	}
}

// Any input is either split into packets or rejected.
func FuzzSplit(f *testing.F) {
	const none, tcp, udp = unix.VIRTIO_NET_HDR_GSO_NONE, unix.VIRTIO_NET_HDR_GSO_TCPV4, unix.VIRTIO_NET_HDR_GSO_UDP_L4
	p := nettest.Segment{Payload: []byte("ab")}.Bytes()
	short := bytes.Clone(p)
	short[32] = 4 << 4
	for name, c := range map[string]struct {
		read    []byte
		packets int
	}{
		"no packet":               {offloaded(none, 0, 0, 0, nil), 0},
		"checksum at the end":     {offloaded(none, 0, 20, 20, p), 1},
		"checksum past the end":   {offloaded(none, 0, 20, 21, p), 0},
		"pieces of a byte":        {offloaded(tcp, 1, 20, 16, p), 2},
		"pieces of nothing":       {offloaded(tcp, 0, 20, 16, p), 0},
		"no payload":              {offloaded(tcp, 1, 20, 16, p[:40]), 0},
		"ends in the TCP header":  {offloaded(tcp, 1, 20, 16, p[:30]), 0},
		"ends in the IP header":   {offloaded(tcp, 1, 20, 16, p[:19]), 0},
		"a TCP header of 16":      {offloaded(tcp, 1, 20, 16, short), 0},
		"another protocol's type": {offloaded(udp, 1, 20, 6, p), 0},
		"an unknown type":         {offloaded(99, 1, 20, 16, p), 0},
	} {
		if got, _ := split(c.read); len(got) != c.packets {
			f.Errorf("%s: %d packets", name, len(got))
		}
		f.Add(c.read)
	}
	f.Fuzz(func(t *testing.T, read []byte) {
		if got, ok := split(bytes.Clone(read[:min(len(read), 4096)])); ok != (len(got) > 0) {
			t.Errorf("%v with %d packets", ok, len(got))
		}
	})
}
