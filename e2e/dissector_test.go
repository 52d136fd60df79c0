//go:build linux

package e2e

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"
	"github.com/google/gopacket/pcapgo"

	"sheaf/e2e/internal/lab"
	format "sheaf/engine/wire"
)

// dissect returns the values that tshark finds of the dissector's fields in a capture.
func dissect(t *testing.T, path string, fields []string, options ...string) map[string][]string {
	t.Helper()
	args := append([]string{"-n", "-X", "lua_script:" + monitoringExample("sheaf.lua"), "-r", path, "-T", "fields", "-e", "_ws.lua.error"}, options...)
	for _, f := range fields {
		args = append(args, "-e", "sheaf."+f)
	}
	var stderr bytes.Buffer
	cmd := exec.Command("tshark", args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("tshark, of Debian's package of that name: %v\n%s", err, &stderr)
	}
	found := map[string][]string{}
	for line := range strings.Lines(string(out)) {
		columns := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if columns[0] != "" {
			t.Fatalf("the dissector has failed: %s", line)
		}
		for i, values := range columns[1:] {
			if values != "" {
				found[fields[i]] = append(found[fields[i]], strings.Split(values, ",")...)
			}
		}
	}
	return found
}

// The dissector decodes every kind of protocol unit at many TCP segment sizes, both in Wireshark's first pass
// and in a later one.
func TestDissectorFields(t *testing.T) {
	lab.Parallel(t)
	var file bytes.Buffer
	w := pcapgo.NewWriter(&file)
	_ = w.WriteFileHeader(65535, layers.LinkTypeRaw) // Writing to a buffer cannot fail.
	send := func(protocol layers.IPProtocol, transport gopacket.SerializableLayer, payload []byte) {
		b := gopacket.NewSerializeBuffer()
		ip := &layers.IPv4{Version: 4, TTL: 64, Protocol: protocol, SrcIP: net.IP{192, 0, 2, 1}, DstIP: net.IP{192, 0, 2, 2}}
		if err := gopacket.SerializeLayers(b, gopacket.SerializeOptions{FixLengths: true}, ip, transport, gopacket.Payload(payload)); err != nil {
			t.Fatal(err)
		}
		_ = w.WritePacket(gopacket.CaptureInfo{CaptureLength: len(b.Bytes()), Length: len(b.Bytes())}, b.Bytes())
	}
	lane := append(make([]byte, 64), "\x01\x01instance\x00\x00\x00\x00\x00\x00\x00\x09"...)
	lane = format.AppendHello(lane, format.Hello{Min: 4, Max: 5, Limits: format.Limits{Flows: 11, Bytes: 15}, Privacy: format.Privacy{Pad: 64}})
	lane = format.AppendEcho(lane, format.Echo{Reply: true, ID: 6, Clock: 1e12, MTU: 1400, Program: "1.0"})
	lane = format.AppendFrame(append(lane, 1, 0xac, 2, 0, 0, 0), format.Frame{Digest: 0xf1020304, Control: make([]byte, 200), Literals: []byte{0xab}, Coding: 3})
	lane = format.AppendEcho(format.AppendFrame(append(lane, 2, 5), format.Frame{}), format.Echo{ID: 7})
	lane = format.AppendOffer(lane, format.Offer{Heartbeat: time.Minute})
	lane = format.AppendNote(append(lane, 7, 9, 11, 0x96, 1, 3), format.Note{Kind: format.NoteReport, Body: []byte{0xef}})
	sizes := []int{1, 2, 3, 7, 50, 100, 1000}
	for _, size := range sizes {
		tcp := layers.TCP{SrcPort: layers.TCPPort(50000 + size), DstPort: 4747, ACK: true, Window: 9999}
		for _, segment := range slices.AppendSeq([][]byte{[]byte("sheaf/1p")}, slices.Chunk(lane, size)) {
			send(layers.IPProtocolTCP, &tcp, segment)
			tcp.Seq += uint32(len(segment))
		}
		for _, d := range []string{"\x20", "\x21", "\x22abcd\x00\x08", "\x23abcd\x00\x08", "\x01\x2a\xcd0123456789abcdef", "\x31\x2b\xce0123456789abcdef", "\x01short"} {
			send(layers.IPProtocolUDP, &layers.UDP{SrcPort: 50000, DstPort: 4747}, []byte(d))
		}
	}
	path := filepath.Join(t.TempDir(), "units.pcap")
	if err := os.WriteFile(path, file.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{
		"lane.class": "1", "lane.epoch": "9", "hello.min": "4", "hello.max": "5", "hello.flows": "11", "hello.bytes": "15", "hello.pad": "6",
		"echo.reply": "6", "echo.clock": "1000000000000", "echo.mtu": "1400", "echo.program": "1.0", "echo.request": "7",
		"frame.length": "208 4", "frame.digest": "0xf1020304 0x00000000", "frame.size": "200", "frame.coding": "3", "frame.literals": "ab",
		"mark.skip": "300", "mark.lack": "5", "signal.type": "0x20 0x21 0x22 0x23", "signal.delay": "8 8",
		"thin.class": "0 1", "thin.counter": "42 43", "thin.sealed": "cd ce",
		"offer.heartbeat": "60", "note.kind": "2", "note.body": "ef", "request": "7 9", "stamp.time": "150", "stamp.max_age": "3",
	}
	fields := []string{"malformed"}
	for f := range want {
		fields = append(fields, f)
	}
	for _, passes := range [][]string{nil, {"-2"}} {
		got := dissect(t, path, fields, passes...)
		for f, values := range want {
			if !slices.Equal(got[f], slices.Repeat(strings.Fields(values), len(sizes))) {
				t.Errorf("%v %s: %v, want %s for each size", passes, f, got[f], values)
			}
		}
		if n := len(got["malformed"]); n != len(sizes) {
			t.Errorf("%v: %d malformed, want the short datagrams", passes, n)
		}
	}
}

// The dissector decodes live traffic on each transport. Both gateways have SSLKEYLOGFILE set, but only the
// debug build may honour it.
func TestDissectorLive(t *testing.T) {
	lab.Parallel(t)
	debug := filepath.Join(t.TempDir(), "sheaf")
	if _, err := lab.Download(exec.Command("go", "build", "-tags", "debug", "-ldflags", "-w", "-o", debug, "sheaf/tools/sheaf")); err != nil {
		t.Fatal(err)
	}
	t.Run("plain", func(t *testing.T) { dissectLive(t, "plain", lab.Sheaf(t), debug) })
	t.Run("quic", func(t *testing.T) { dissectLive(t, "quic", lab.Sheaf(t), debug) })
	t.Run("tls", func(t *testing.T) { dissectLive(t, "tls", debug, lab.Sheaf(t)) })
}

// dissectLive runs the given builds as initiator and listener, and compares the dissector's output with their
// counters.
func dissectLive(t *testing.T, carrier string, programs ...string) {
	l := lab.New(t, 2)
	gateways := l.Configure(lab.TunnelOptions{MTU: 9000, Top: fmt.Sprintf("carrier = [%q]\nstall = \"60s\"", carrier)})
	g, path, keys, ignored := gateways[0], filepath.Join(l.Dir, "wan.pcap"), filepath.Join(l.Dir, "keys"), filepath.Join(l.Dir, "ignored")
	dump := lab.Launch(t, "tcpdump", g.Site.Router.Command("tcpdump", "-i", "wan0", "-w", path, "-U", "-s", "2000", "-B", "16384", "--immediate-mode", "-Z", "root", "port 4747"))
	dump.AwaitOutput("listening on")
	for i, g := range slices.Backward(gateways) {
		cmd := g.Site.Router.Command(programs[i], "up", "-c", g.Config)
		cmd.Env = append(os.Environ(), "SSLKEYLOGFILE="+map[bool]string{true: ignored, false: keys}[programs[i] == lab.Sheaf(t)])
		g.Process = lab.Launch(t, "sheaf on "+g.Site.Router.Name, cmd)
		lab.Eventually(t, lab.HangGuard, func() string { _, err := g.Status(); return lab.MissingUnless(err == nil, "no gateway") })
	}
	l.WaitUp(gateways...)
	send := func(to string, payload []byte) {
		if err := g.Site.Router.Inside(func() error {
			c, err := net.Dial("udp", to)
			if err == nil {
				defer c.Close()
				_, err = c.Write(payload)
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	noise := make([]byte, 5000) // a frame of several packets
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	send(l.Broker().Tunnel4.String()+":9", noise)
	lab.Eventually(t, lab.HangGuard, func() string {
		_, _ = g.Site.Router.Try("bash", "-c", ": </dev/tcp/10.2.0.10/1883") // This refused connection puts packets on the message lane.
		p := g.MustStatus().Peers[0]
		return lab.MissingUnless(p.Sent.BytesFrames > 5000 && (carrier != "quic" || p.Datagrams.Sent > 0), "not all was sent")
	})
	before := g.MustStatus().Peers[0]
	if out, err := g.Sheaf("ping", before.Name, "-c1", "--control", g.Control); err != nil || !strings.Contains(out, "MTU of 9000") {
		t.Fatalf("ping: %v\n%s", err, out)
	}
	const last = "\x22last\x00\x00" // a probe
	send(l.Broker().WAN4.String()+":4747", []byte(last))
	lab.Eventually(t, lab.HangGuard, func() string {
		b, _ := os.ReadFile(path)
		return lab.MissingUnless(bytes.Contains(b, []byte(last)), "tcpdump is behind")
	})
	dump.Stop(syscall.SIGINT)
	after, theirs := g.MustStatus().Peers[0], gateways[1].MustStatus().Peers[0]
	if _, err := os.Stat(ignored); err == nil {
		t.Error("an ordinary build has heeded SSLKEYLOGFILE")
	}
	if info, err := os.Stat(keys); carrier != "plain" && (err != nil || info.Mode().Perm() != 0o600) {
		t.Fatalf("the key log: %v, %v", info, err)
	}

	got := dissect(t, path, []string{"lane.class", "hello.max", "echo.request", "echo.mtu", "frame.length", "thin.counter", "malformed"},
		"-o", "tls.keylog_file:"+keys, "-o", "tcp.reassemble_out_of_order:TRUE")
	frames := uint64(len(got["frame.length"]) + len(got["thin.counter"]))
	long := slices.ContainsFunc(got["frame.length"], func(s string) bool { n, _ := strconv.Atoi(s); return n > len(noise) })
	least, most := before.Sent.Frames+before.Received.Frames, after.Sent.Frames+theirs.Sent.Frames+after.Datagrams.Repeated+theirs.Datagrams.Repeated
	report := fmt.Sprintf("%d frames of %d to %d; %v", frames, least, most, got)
	// The dissector must find everything. It may find a unit twice only if the transport resent it.
	resent := after.Sent.Link.Retransmissions+theirs.Sent.Link.Retransmissions > 0
	for field, want := range map[string]int{"lane.class": 2, "hello.max": 4, "echo.request": 2} {
		if n := len(got[field]); n < want || n > want && !resent {
			t.Errorf("found %s %d times, want %d: %s", field, n, want, report)
		}
	}
	if !slices.Contains(got["echo.mtu"], "9000") || !long || frames < least || frames > most && !resent || got["malformed"] != nil {
		t.Errorf("want an echo with the MTU 9000, a long frame, %v to %v frames and nothing malformed: %s", least, most, report)
	}
}
