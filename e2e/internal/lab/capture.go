//go:build linux

package lab

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"sheaf/parsers/ip"
	"sheaf/pcap/pcaptest"
)

// A Capture is a running tcpdump on one of a gateway's interfaces.
type Capture struct {
	*Process
	Path string
}

// Capture starts a capture on the site's TUN interface, with size as the snapshot length.
func (s *Site) Capture(size int) *Capture {
	s.Router.Lab.T.Helper()
	return s.CaptureOn("sheaf0", size)
}

// CaptureOn is like Capture for any interface of the gateway.
func (s *Site) CaptureOn(device string, size int) *Capture {
	l := s.Router.Lab
	l.T.Helper()
	c := &Capture{Path: filepath.Join(l.Dir, s.Router.Name+"-"+device+".pcap")}
	// With --immediate-mode every packet would take size bytes of the buffer, which then overflows.
	args := []string{"-i", device, "-w", c.Path, "-s", fmt.Sprint(size), "-B", "131072", "-Z", "root"}
	if device == "any" { // The kernel queues a loopback packet twice, but tcpdump saves it once.
		args = append(args, "not (ifindex 1 and outbound)")
	}
	c.Process = Launch(l.T, "tcpdump on "+s.Router.Name, s.Router.Command("tcpdump", args...))
	c.AwaitOutput("listening on")
	return c
}

// tcpdumpCounts matches the statistics that tcpdump prints on SIGUSR1.
var tcpdumpCounts = regexp.MustCompile(
	`(\d+) packets? captured, (\d+) packets? received by filter, (\d+) packets? dropped by kernel`)

// counts returns how many packets tcpdump has saved, and how many the kernel has queued for it.
// A dropped packet fails the test, because the buffer has room for all that a test sends.
func (c *Capture) counts() (saved, queued int) {
	c.T.Helper()
	from := len(c.Log.String())
	_ = c.Cmd.Process.Signal(syscall.SIGUSR1)
	var m []string
	Eventually(c.T, HangGuard, func() string {
		m = tcpdumpCounts.FindStringSubmatch(c.Log.String()[from:])
		return MissingUnless(m != nil, c.Name+" does not report its counts")
	})
	if m[3] != "0" {
		c.T.Fatalf("%s: want a capture without dropped packets, but tcpdump reports: %s", c.Name, m[0])
	}
	saved, _ = strconv.Atoi(m[1])
	queued, _ = strconv.Atoi(m[2])
	return saved, queued
}

// finish ends the capture once tcpdump has saved every packet that has passed so far.
func (c *Capture) finish() {
	c.T.Helper()
	_, queued := c.counts()
	Eventually(c.T, HangGuard, func() string {
		time.Sleep(200 * time.Millisecond)
		saved, _ := c.counts()
		return MissingUnless(saved >= queued, fmt.Sprintf("%s has saved %d of %d packets", c.Name, saved, queued))
	})
	c.Stop(syscall.SIGINT)
}

// Bytes ends the capture and returns the file.
func (c *Capture) Bytes() []byte {
	c.T.Helper()
	c.finish()
	b, err := os.ReadFile(c.Path)
	if err != nil {
		c.T.Fatal(err)
	}
	return b
}

// Packets ends the capture and returns its packets.
func (c *Capture) Packets() (packets [][]byte) {
	c.T.Helper()
	c.finish()
	for _, p := range pcaptest.Load(c.T, c.Path).Packets {
		packets = append(packets, p.Data)
	}
	return packets
}

// A Flow identifies packets whose order the tunnel must preserve. They share a lane and a flow within it.
type Flow struct {
	Src, Dst         netip.Addr
	Protocol         uint8       // Protocol is the one that follows all extension headers.
	shown            uint8       // shown is the protocol seen by the codec, which stops at a fragment or AH header.
	part             ip.Fragment // part separates fragments from whole datagrams.
	SrcPort, DstPort uint16      // The ports are zero if the packet has none.
}

func (f Flow) String() string {
	return fmt.Sprintf("protocol %d %v to %v",
		f.Protocol, netip.AddrPortFrom(f.Src, f.SrcPort), netip.AddrPortFrom(f.Dst, f.DstPort))
}

// FlowOf returns a packet's flow, and where its transport header begins.
func FlowOf(p []byte) (f Flow, at int) {
	var h, shallow ip.Header
	if h.Parse(p) == nil && shallow.ParseShallow(p) == nil {
		f.Protocol = h.Proto
		f.shown = shallow.Proto
		f.part = h.Fragment
		if f.part.Part() {
			f.part = ip.First // All fragments belong to one flow.
		} else {
			f.SrcPort, f.DstPort = h.Ports()
		}
	}
	f.Src, f.Dst = h.Src(), h.Dst()
	return f, h.Len
}

// flowsFrom returns the packets that come from a site, by flow.
func flowsFrom(packets [][]byte, s *Site) map[Flow][][]byte {
	flows := map[Flow][][]byte{}
	for _, p := range packets {
		f, _ := FlowOf(p)
		if s.Net4.Contains(f.Src) || s.Net6.Contains(f.Src) || f.Src == s.Tunnel4 || f.Src == s.Tunnel6 {
			flows[f] = append(flows[f], p)
		}
	}
	return flows
}

// wantSame fails the test unless each flow has the same packets at both TUN interfaces.
func wantSame(t *testing.T, what string, near, far map[Flow][][]byte) {
	t.Helper()
	packets := 0
	size := 0
	wrong := 0
	for f, want := range near {
		got := far[f]
		packets += len(want)
		for i, p := range want {
			size += len(p)
			if i < len(got) && bytes.Equal(got[i], p) {
				continue
			}
			wrong++
			if wrong > 5 {
				break
			}
			if i >= len(got) {
				t.Errorf("%s: %v: %d packets of %d came out; the next is\n%x", what, f, len(got), len(want), p)
			} else {
				t.Errorf("%s: %v: packet %d of %d differs\nin  %x\nout %x", what, f, i+1, len(want), p, got[i])
			}
			break
		}
		if len(got) > len(want) {
			t.Errorf("%s: %v: %d packets came out of %d", what, f, len(got), len(want))
		}
	}
	for f, got := range far {
		if near[f] == nil {
			t.Errorf("%s: %v: %d packets came out and none went in:\n%x", what, f, len(got), got[0])
		}
	}
	if wrong > 0 {
		t.Errorf("%s: %d of %d flows differ", what, wrong, len(near))
	}
	t.Logf("%s: %d packets of %d flows, %d bytes", what, packets, len(near), size)
}

// joined coalesces a flow's consecutive TCP segments with matching headers, because the kernel may merge or
// split them (GRO, TSO). It zeroes the fields that offloads make unpredictable: checksums, and for TCP the IP
// length and identification.
func joined(packets [][]byte) [][]byte {
	var out [][]byte
	var next uint32 // the sequence number that would follow
	for _, p := range packets {
		f, at := FlowOf(p)
		if f.Protocol == syscall.IPPROTO_UDP && f.SrcPort != 0 && len(p) >= at+8 {
			p = bytes.Clone(p)
			clear(p[at+6 : at+8]) // checksum
		}
		if f.Protocol != syscall.IPPROTO_TCP || f.SrcPort == 0 || len(p) < at+20 {
			out = append(out, p)
			next = 0
			continue
		}
		header := at + int(p[at+12]>>4)*4
		if header < at+20 || header > len(p) {
			out = append(out, p)
			next = 0
			continue
		}
		p = bytes.Clone(p)
		clear(p[at+16 : at+18]) // checksum
		if p[0]>>4 == 4 {
			clear(p[2:4])   // length
			clear(p[4:6])   // identification
			clear(p[10:12]) // checksum
		} else {
			clear(p[4:6])
		}
		seq := binary.BigEndian.Uint32(p[at+4:])
		payload := p[header:]
		if n := len(out); n > 0 && len(payload) > 0 && seq == next && sameHeaders(out[n-1], p, at, header) {
			out[n-1][at+13] |= p[at+13] & tcpPush
			out[n-1] = append(out[n-1], payload...)
		} else {
			out = append(out, p)
		}
		next = 0
		if len(payload) > 0 {
			next = seq + uint32(len(payload))
		}
	}
	return out
}

const tcpPush = 0x08 // TCP flag

// sameHeaders reports whether two headers are equal apart from the sequence number and the PSH flag.
func sameHeaders(a, b []byte, at, header int) bool {
	if len(a) < header {
		return false
	}
	x, y := bytes.Clone(a[:header]), bytes.Clone(b[:header])
	clear(x[at+4 : at+8])
	clear(y[at+4 : at+8])
	x[at+13] &^= tcpPush
	y[at+13] &^= tcpPush
	return bytes.Equal(x, y)
}

func joinAll(flows map[Flow][][]byte) map[Flow][][]byte {
	for f, packets := range flows {
		flows[f] = slices.Clip(joined(packets))
	}
	return flows
}
