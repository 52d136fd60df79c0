package replay

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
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
	for round := range 6 {
		for _, p := range packets {
			file = appendRecord(file, 10*round, snap, p)
		}
	}
	return string(file)
}

// appendRecord appends at most snap bytes of a packet to an Ethernet capture.
func appendRecord(file []byte, second, snap int, packet []byte) []byte {
	link := append(make([]byte, 12), 8, 0)
	frame := slices.Concat(link, packet[:min(len(packet), snap)])
	for _, field := range []int{1e9 + second, 0, len(frame), len(link) + len(packet)} {
		file = binary.LittleEndian.AppendUint32(file, uint32(field))
	}
	return append(file, frame...)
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

// In the tunnel, each of these packets costs more than its own size.
func TestTruncationCannotMeetABudgetThatTheWholeCaptureMisses(t *testing.T) {
	noise := rand.NewChaCha8([32]byte{})
	var datagrams [][]byte
	for range 30 {
		d := asUDP(sentTo("192.0.2.9:5683", 140))
		noise.Read(d[28:])
		datagrams = append(datagrams, d)
	}
	capture := func(snap int) string {
		file := classic(1)
		for i, d := range datagrams {
			file = appendRecord(file, 10*i, snap, d)
			file = appendRecord(file, 10*i+5, snap, asUDP(sentBy("192.0.2.9:5683", 40)))
		}
		return string(file)
	}

	budget := fmt.Sprint("--check --budget ", resultOf(t, capture(140)).Verdict.With-1, "B")
	wantExitCode(t, capture(140), budget, cli.ExitFailing)
	wantExitCode(t, capture(96), budget, cli.ExitFailing)
}

func TestSitesWithOnlyTruncatedPacketsGetNoVerdict(t *testing.T) {
	capture := snapped(100, sentTo(remoteBroker, 200), sentTo("10.1.0.9:502", 100))
	got := sheaf(t, strings.NewReader(capture), "replay", "-", "--sites", "address")
	if got.Code != cli.ExitOK || !strings.Contains(got.Stdout, "tcpdump -s 0") {
		t.Errorf("got %+v", got)
	}
	wantExitCode(t, capture, "--sites address --check --budget 100GB", cli.ExitFailing)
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
	const none, mostly = "no connection was answered", "the link would mainly carry attempts"
	for name, c := range map[string]struct {
		packets [][]byte
		doubt   string
	}{
		"silence":               {[][]byte{syn}, none},
		"another port":          {[][]byte{otherSYN}, none},
		"a closed port":         {[][]byte{syn, reset}, none},
		"beside DNS":            {[][]byte{syn, asUDP(sentTo("192.0.2.9:53", 90))}, none},
		"beside local traffic":  {[][]byte{syn, sentTo("10.1.0.9:502", 500)}, mostly},
		"beside a local broker": {[][]byte{syn, syn, sentTo(deskBroker, 79)}, mostly},
		"a broker on a desk":    {[][]byte{syn, syn, sentTo(deskBroker, 80)}, ""},
		"an answer":             {[][]byte{syn, syn, syn, answer}, ""},
		"an idle site":          {[][]byte{syn, syn, sentTo("192.0.2.3:1883", 40)}, ""},
		"idle on another port":  {[][]byte{otherSYN, otherSYN, sentTo("192.0.2.3:1999", 40)}, ""},
		"a site with UDP":       {[][]byte{syn, asUDP(sentTo("192.0.2.9:4840", 90))}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			capture := snapped(1500, c.packets...)
			if res := resultOf(t, capture); (res.Verdict != nil) != (c.doubt == "") {
				t.Fatalf("got the verdict %v, and the reason %q", res.Verdict, res.NoVerdict)
			}
			if c.doubt != "" {
				clitest.WantWords(t, replayText(t, capture), "No verdict: "+c.doubt)
				wantExitCode(t, capture, "--sites address", cli.ExitOK)
				wantExitCode(t, capture, "--check --budget 100GB", cli.ExitOK)
				wantExitCode(t, capture, "--check --budget 1kB", cli.ExitFailing)
			}
		})
	}
}

func TestStraySYNsLeaveAnIdleSiteItsVerdict(t *testing.T) {
	for syns, hasVerdict := range map[int]bool{2: true, 3: false} {
		file := []byte(snapped(1500, asUDP(sentTo("192.0.2.9:123", 76))))
		for i := range syns {
			file = appendRecord(file, 51+i, 1500, withFlags(header.TCPFlagSyn, sentTo("192.0.2.2:443", 40)))
		}
		if res := resultOf(t, string(file)); (res.Verdict != nil) != hasVerdict {
			t.Errorf("%d SYNs: got the verdict %v, and the reason %q", syns, res.Verdict, res.NoVerdict)
		}
	}
}

func TestReportWithoutModesHasNoCautionAboutThem(t *testing.T) {
	capture := snapped(1500, withFlags(header.TCPFlagSyn, sentTo(remoteBroker, 40)))
	page := filepath.Join(t.TempDir(), "report.html")
	text := sheaf(t, strings.NewReader(capture), "replay", "-", "--verbose", "--html", page).Stdout
	if all := text + clitest.ReadText(t, page); strings.Contains(all, "With a confirm_window") {
		t.Errorf("got %s", all)
	}
}

func TestSingleExchangesGetNoVerdict(t *testing.T) {
	file := classic(1)
	for i, server := range []string{"192.0.2.2:1883", "192.0.2.3:1883", "192.0.2.4:1883"} {
		file = appendRecord(file, 30*i, 100, sentTo(server, 100))
	}
	clitest.WantWords(t, replayText(t, string(file)), "No verdict: no device appears twice", "capture for at least twice")
	wantExitCode(t, string(file), "--check --budget 1GB/month", 0)
}
