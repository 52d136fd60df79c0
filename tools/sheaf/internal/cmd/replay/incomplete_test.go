package replay

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

const (
	remoteBroker = "192.0.2.2:1883"
	deskBroker   = "10.1.0.1:1883"
)

var deviceAddress = netip.MustParseAddrPort("10.1.0.2:40000")

// snapped returns an Ethernet capture that repeats the packets every 10 s, and has at most snap bytes of each packet.
func snapped(snap int, packets ...[]byte) string {
	file := classic(1)
	link := append(make([]byte, 12), 8, 0)
	for round := range 6 {
		for _, p := range packets {
			frame := slices.Concat(link, p[:min(len(p), snap)])
			for _, field := range []int{1e9 + 10*round, 0, len(frame), len(link) + len(p)} {
				file = binary.LittleEndian.AppendUint32(file, uint32(field))
			}
			file = append(file, frame...)
		}
	}
	return string(file)
}

// sentTo returns a device's TCP packet of the given size, and sentBy returns a server's.
func sentTo(server string, size int) []byte {
	return segmentOf(deviceAddress, netip.MustParseAddrPort(server), 1, 1, make([]byte, size-40))
}

func sentBy(server string, size int) []byte {
	return segmentOf(netip.MustParseAddrPort(server), deviceAddress, 1, 1, make([]byte, size-40))
}

func withFlags(flags header.TCPFlags, packet []byte) []byte {
	header.TCP(packet[20:]).SetFlags(uint8(flags))
	return packet
}

func asUDP(packet []byte) []byte {
	packet[9] = uint8(header.UDPProtocolNumber)
	header.UDP(packet[20:]).SetLength(uint16(len(packet) - 20))
	return packet
}

func wantExitCode(t *testing.T, capture, flags string, want int) {
	t.Helper()
	if got := sheaf(t, strings.NewReader(capture), strings.Fields("replay - "+flags)...); got.Code != want {
		t.Errorf("%s: got %+v, want exit code %d", flags, got, want)
	}
}

func TestTruncatedPacketsOnTheLinkCostTheVerdict(t *testing.T) {
	const camera = "10.1.0.9:554"
	whole := slices.Clip(slices.Repeat([][]byte{sentTo(remoteBroker, 100)}, 18))
	ntp := asUDP(sentTo("192.0.2.9:123", 76))
	polls := slices.Repeat([][]byte{sentTo("10.1.0.9:502", 100)}, 50)
	for name, c := range map[string]struct{ capture, doubt string }{
		"a tenth":            {snapped(100, append(whole, sentTo(remoteBroker, 200))...), ""},
		"more than a tenth":  {snapped(100, append(whole, sentTo(remoteBroker, 201))...), "1.2 kB of the 12.0 kB"},
		"a local camera":     {snapped(100, sentTo(remoteBroker, 100), sentBy(camera, 1500)), ""},
		"a camera on a desk": {snapped(100, sentTo(deskBroker, 100), sentBy(camera, 1500)), ""},
		"only headers":       {snapped(40, sentTo(remoteBroker, 960), sentBy(remoteBroker, 40)), "of the 6.0 kB"},
		"a broker on a desk": {snapped(100, sentBy(deskBroker, 500), ntp), "hold 3.0 kB"},
		"much local traffic": {snapped(100, append(polls, sentTo(remoteBroker, 200))...), "1.2 kB of the 1.2 kB"},
	} {
		t.Run(name, func(t *testing.T) {
			res := resultOf(t, c.capture)
			if (res.Verdict != nil) != (c.doubt == "") || !strings.Contains(res.NoVerdict, c.doubt) {
				t.Errorf("got the doubt %q, want %q", res.NoVerdict, c.doubt)
			}
			wantExitCode(t, c.capture, "--check", cli.ExitOK)
			if c.doubt != "" {
				wantExitCode(t, c.capture, "--check --budget 100GB", cli.ExitOK)
				wantExitCode(t, c.capture, "--check --budget 60MB", cli.ExitFailing) // The truncated packets exceed it.
			}
		})
	}
}

func TestEverySnapLengthCanBeReplayed(t *testing.T) {
	for snap := range 48 {
		capture := snapped(snap, sentTo(remoteBroker, 40), sentBy(remoteBroker, 500), asUDP(sentTo(deskBroker, 500)))
		if res := resultOf(t, capture); res.Verdict != nil || res.Error != "" {
			t.Errorf("%d bytes: got the verdict %v and the error %q", snap, res.Verdict, res.Error)
		}
	}
}

func TestUnansweredAttemptsGetNoVerdict(t *testing.T) {
	syn := withFlags(header.TCPFlagSyn, sentTo(remoteBroker, 40))
	otherSYN := withFlags(header.TCPFlagSyn, sentTo("192.0.2.2:443", 40))
	reset := withFlags(header.TCPFlagRst|header.TCPFlagAck, sentBy(remoteBroker, 40))
	answer := withFlags(header.TCPFlagSyn|header.TCPFlagAck, sentBy(remoteBroker, 40))
	for name, c := range map[string]struct {
		packets    [][]byte
		hasVerdict bool
	}{
		"silence":               {[][]byte{syn}, false},
		"another port":          {[][]byte{otherSYN}, false},
		"a closed port":         {[][]byte{syn, reset}, false},
		"beside DNS":            {[][]byte{syn, asUDP(sentTo("192.0.2.9:53", 90))}, false},
		"beside local traffic":  {[][]byte{syn, sentTo("10.1.0.9:502", 500)}, false},
		"beside a local broker": {[][]byte{syn, syn, sentTo(deskBroker, 79)}, false},
		"a broker on a desk":    {[][]byte{syn, syn, sentTo(deskBroker, 80)}, true},
		"an answer":             {[][]byte{syn, syn, syn, answer}, true},
		"an idle site":          {[][]byte{syn, syn, sentTo("192.0.2.3:1883", 40)}, true},
		"idle on another port":  {[][]byte{otherSYN, otherSYN, sentTo("192.0.2.3:1999", 40)}, true},
		"a site with UDP":       {[][]byte{syn, asUDP(sentTo("192.0.2.9:4840", 90))}, true},
	} {
		t.Run(name, func(t *testing.T) {
			capture := snapped(1500, c.packets...)
			if res := resultOf(t, capture); (res.Verdict != nil) != c.hasVerdict {
				t.Fatalf("got the verdict %v, and the reason %q", res.Verdict, res.NoVerdict)
			}
			if !c.hasVerdict {
				clitest.WantWords(t, replayText(t, capture), "No verdict: no connection was answered")
				wantExitCode(t, capture, "--sites address", cli.ExitOK)
				wantExitCode(t, capture, "--check --budget 100GB", cli.ExitOK)
				wantExitCode(t, capture, "--check --budget 1kB", cli.ExitFailing)
			}
		})
	}
}
