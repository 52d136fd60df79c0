//go:build linux

package tun

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"pgregory.net/rapid"

	"sheaf/internal/base/supersegment"
	_ "sheaf/internal/testbed/rapidseed"
	"sheaf/netstack/internal/nettest"
	"sheaf/netstack/internal/packet"
)

func always(supersegment.Packet) bool { return true }

// drawRead returns a read of TCP data. A third of them have flags, reserved bits or an urgent pointer like a mark's.
func drawRead(t *rapid.T) []byte {
	s := nettest.Segment{
		ID:      rapid.Uint16().Draw(t, "identification"),
		Seq:     -rapid.Uint32().Draw(t, "bytes until the sequence number wraps"),
		NoDF:    rapid.Bool().Draw(t, "without DF"),
		Options: bytes.Repeat([]byte{1}, 4*rapid.IntRange(0, 10).Draw(t, "words of options")),
		Flags:   header.TCPFlagAck | rapid.SampledFrom([]header.TCPFlags{0, header.TCPFlagPsh}).Draw(t, "PSH"),
		Payload: make([]byte, rapid.OneOf(rapid.IntRange(1500, 9000), rapid.IntRange(1, packet.MaxSize-100)).Draw(t, "payload")),
	}
	_, _ = rand.NewChaCha8([32]byte{rapid.Byte().Draw(t, "seed")}).Read(s.Payload)

	kind, at := uint8(unix.VIRTIO_NET_HDR_GSO_TCPV4), header.IPv4MinimumSize
	if rapid.Bool().Draw(t, "IPv6") {
		kind, at = unix.VIRTIO_NET_HDR_GSO_TCPV6, header.IPv6MinimumSize
		s.Src, s.Dst = nettest.Client6, nettest.Server6
	}

	p := s.Bytes()
	if tcp := header.TCP(p[at:]); rapid.IntRange(0, 2).Draw(t, "is ordinary") == 0 {
		tcp[header.TCPFlagsOffset] |= rapid.SampledFrom([]byte{0, 0, 0x01, 0x20, 0x80}).Draw(t, "flag")
		tcp[header.TCPDataOffset] |= rapid.SampledFrom([]byte{0x0e, 0x0e, 0, 1, 0x0f}).Draw(t, "reserved bits")
		tcp.SetUrgentPointer(rapid.SampledFrom([]uint16{512, 600, 0}).Draw(t, "urgent pointer"))
	}

	size := rapid.SampledFrom([]uint16{1448, 1449, 511, 512, 8960}).Draw(t, "segment size")
	return offloaded(kind, size, uint16(at), header.TCPChecksumOffset, p)
}

// A read crosses a lane either whole or as escaped packets. Either way, the far end has the splitter's packets.
func TestLaneDeliversTheSplittersPackets(t *testing.T) {
	var kept, escaped int
	rapid.Check(t, func(t *rapid.T) {
		read := drawRead(t)
		want, _ := split(bytes.Clone(read))
		wantPackets := func(what string, got [][]byte) {
			if !slices.EqualFunc(got, want, bytes.Equal) {
				t.Fatalf("%s: got %d packets that differ from the splitter's %d", what, len(got), len(want))
			}
		}

		var s splitter
		s.load(read)
		whole, isWhole := s.takeWhole(always)
		if !isWhole {
			var got [][]byte
			for s.more() {
				p := make([]byte, packet.MaxSize)
				p = p[:s.next(p)]
				supersegment.Escape(p)
				escaped += int(p[0] >> 7)
				if _, isWhole := supersegment.Restore(p); isWhole {
					t.Fatalf("packet %d is taken for a super-segment", len(got))
				}
				got = append(got, p)
			}
			wantPackets("sent one by one", got)
			return
		}

		kept++
		whole.Mark()
		counted := supersegment.CountMarked(whole.Bytes())
		if total := len(slices.Concat(want...)); counted.Packets != len(want) || counted.Bytes != total || s.more() {
			t.Fatalf("counted as %+v, want %d packets of %d bytes, and no more", counted, len(want), total)
		}

		arrived, _ := supersegment.Restore(bytes.Clone(whole.Bytes()))
		wantPackets("cut by the far gateway", new(supersegment.Splitter).Split(arrived))
		written, _ := split(append(appendOffloadHeaders(nil, arrived), arrived.Payload()...))
		wantPackets("cut by the far network card", written)
	})

	if kept == 0 || escaped == 0 {
		t.Errorf("%d reads stayed whole and %d packets were escaped, want some of each", kept, escaped)
	}
}

// openForwarder returns two interfaces between which the kernel forwards the clients' packets to the servers.
func openForwarder(t *testing.T, outHasOffloads bool) (in, out *Interface) {
	nettest.EnterNamespace(t)
	in = openTestTUN(t, Config{Name: "in", Addresses: nettest.Prefixes("10.99.0.1/24", "fd99::1/64"), Offload: true})
	out = openTestTUN(t, Config{Name: "out", Addresses: nettest.Prefixes("10.98.0.1/24", "fd98::1/64"), Offload: outHasOffloads})
	setSysctl(t, "ipv4/ip_forward", "1")
	setSysctl(t, "ipv6/conf/all/forwarding", "1")
	for p, d := range map[string]*Interface{"10.1.0.0/24": in, "fd01::/64": in, "10.2.0.0/24": out, "fd02::/64": out} {
		if err := d.AddRoute(netip.MustParsePrefix(p)); err != nil {
			t.Fatal(err)
		}
	}
	return in, out
}

// transfers returns a super-segment of each IP version, with 64 segments of 1,000 bytes and a shorter one.
func transfers() (all []supersegment.Packet) {
	for _, s := range []nettest.Segment{{ID: 0xFFF0}, {Src: nettest.Client6, Dst: nettest.Server6, Flow: 7}} {
		s.Flags = header.TCPFlagAck | header.TCPFlagPsh
		s.Options = []byte{1, 1, 8, 10, 0, 0, 0, 1, 0, 0, 0, 2}
		s.Payload = bytes.Repeat([]byte("0123456"), 9200)
		p, _ := supersegment.Plain(s.Bytes(), 1000)
		all = append(all, p)
	}
	return all
}

// The kernel cuts a super-segment as the splitter does, and ordinary writes continue to work.
func TestTUNWriteWholeExact(t *testing.T) {
	in, out := openForwarder(t, false)
	for _, whole := range transfers() {
		before := bytes.Clone(whole.Bytes())
		after := segments(1, 100, nil)
		want := slices.Concat(new(supersegment.Splitter).Split(whole), after)
		if err := errors.Join(in.WriteWhole(whole), in.Write(after)); err != nil {
			t.Fatal(err)
		}

		for i, got := range nettest.ReadPackets(t, out, len(want), forServer) {
			if want := oneHopOn(want[i]); !bytes.Equal(got, want) {
				t.Errorf("packet %d: got % x\nwant % x", i, got[:72], want[:72])
			}
		}
		if !bytes.Equal(whole.Bytes(), before) {
			t.Error("WriteWhole has changed the super-segment")
		}
	}

	if got := in.Stats(); got.Joined != 130 || got.Refused != 0 {
		t.Errorf("the counters are %+v, want 130 joined packets", got)
	}
	if err := out.WriteWhole(transfers()[0]); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("without offloads, WriteWhole returns %v", err)
	}
	in.Close()
	if err := in.WriteWhole(transfers()[0]); !in.hasEnded(err) || err == nil {
		t.Errorf("after Close, WriteWhole returns %v", err)
	}
}

// A super-segment keeps its place among the other packets, and has correct checksums.
func TestTUNReadWhole(t *testing.T) {
	in, out := openForwarder(t, true)
	defer time.AfterFunc(nettest.HangGuard, func() { out.Close() }).Stop()
	bufs, sizes := nettest.Buffers(out)

	for _, sent := range transfers() {
		for _, isWanted := range []bool{true, false} {
			single := segments(1, 100, nil)
			if err := errors.Join(in.Write(single), in.WriteWhole(sent), in.Write(single)); err != nil {
				t.Fatal(err)
			}
			want := slices.Concat(single, [][]byte{sent.Bytes()}, single)
			if !isWanted {
				want = slices.Concat(single, new(supersegment.Splitter).Split(sent), single)
			}

			var got [][]byte
			for len(got) < len(want) {
				n, whole, err := out.ReadWhole(bufs, sizes, func(supersegment.Packet) bool { return isWanted })
				if err != nil {
					t.Fatal(err)
				}
				for i := range n {
					got = append(got, bytes.Clone(bufs[i][:sizes[i]]))
				}
				got = slices.DeleteFunc(append(got, bytes.Clone(whole.Bytes())), func(p []byte) bool { return !forServer(p) })
			}

			if !slices.EqualFunc(got, want, func(g, w []byte) bool { return bytes.Equal(g, oneHopOn(w)) }) {
				t.Errorf("wanted: %v; got %d packets that differ from the %d that were sent", isWanted, len(got), len(want))
			}
		}
	}
}

func TestTUNWholeAllocations(t *testing.T) {
	if nettest.Race {
		t.Skip("the race detector allocates")
	}
	in, out := openForwarder(t, true)
	defer time.AfterFunc(nettest.HangGuard, func() { out.Close() }).Stop()
	bufs, sizes := nettest.Buffers(out)
	sent := transfers()[0]

	got := testing.AllocsPerRun(50, func() {
		err := in.WriteWhole(sent)
		for whole := (supersegment.Packet{}); err == nil && whole.Bytes() == nil; {
			_, whole, err = out.ReadWhole(bufs, sizes, always)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
	if got != 0 {
		t.Errorf("%v allocations for writing and reading a super-segment", got)
	}
}
