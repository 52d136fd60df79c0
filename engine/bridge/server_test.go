package bridge

import (
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/host/localnet"
	"sheaf/engine/status"
	"sheaf/internal/base/mqttpacket"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

func TestServerFollowsItsRecord(t *testing.T) {
	path, centre, squatter := filepath.Join(t.TempDir(), "sheaf.bridge"), listen(t), listen(t)
	retainedPath := filepath.Join(t.TempDir(), "sheaf.retained")
	s := Open(path, retainedPath, localnet.Network{}, slog.New(slog.DiscardHandler))
	defer s.Close()
	if b := s.Status(); b != nil {
		t.Fatalf("without a record, got %+v", b)
	}
	record := &Record{Port: uint16(squatter.Addr().(*net.TCPAddr).Port), Broker: centre.Addr().String(), Relay: new(RelayLimits)}
	must(t, WriteRecord(path, record))
	if c := s.Poll(nil).Condition; c != status.BridgeSilent || !strings.Contains(s.Status().Fault, "listen") {
		t.Errorf("with its port in use, got %+v", s.Status())
	}
	squatter.Close()
	if b := s.Status(); *b != (status.Bridge{Port: record.Port, GuardsCommands: true}) {
		t.Fatalf("got %+v", b)
	}
	dial := func() net.Conn {
		c, err := net.Dial("tcp", record.Address().String())
		must(t, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	login := func(c net.Conn) net.Conn {
		_, err := c.Write(mqttpacket.Append(nil, mqttpacket.CONNECT, 0, []byte(connect311)...))
		must(t, err)
		upstream, err := centre.Accept()
		must(t, err)
		t.Cleanup(func() { upstream.Close() })
		_, err = io.WriteString(upstream, "\x20\x02\x00\x00")
		must(t, err)
		_, err = io.ReadFull(c, make([]byte, 4))
		must(t, err)
		return c
	}
	wantClosed := func(c net.Conn) {
		t.Helper()
		if n, err := c.Read(make([]byte, 1)); n > 0 || err == nil {
			t.Error("the connection is still served")
		}
	}

	var silent []net.Conn
	for range maxGreeting {
		silent = append(silent, dial())
	}
	wantClosed(dial())
	first := login(silent[maxGreeting-1])
	second := login(dial())
	wantClosed(first)

	must(t, os.WriteFile(path, []byte("{"), 0o644))
	if b := s.Status(); !b.Relaying || !strings.Contains(b.Fault, "damaged") {
		t.Errorf("with a damaged record, got %+v", b)
	}
	must(t, WriteRecord(path, nil))
	if c := s.Poll(nil).Condition; c != "" || s.Status() != nil {
		t.Errorf("after the removal, got %+v", s.Status())
	}
	wantClosed(second)
	if _, err := os.Stat(retainedPath); err == nil {
		t.Error("the log of retained messages is left behind")
	}
}

func TestServerGuardsCommandsOnlyWithItsFile(t *testing.T) {
	path, obstacle := filepath.Join(t.TempDir(), "sheaf.bridge"), filepath.Join(t.TempDir(), "state")
	must(t, os.WriteFile(obstacle, nil, 0o600))
	for retainedPath, isGuardedLater := range map[string]bool{"": false, filepath.Join(obstacle, "sheaf.retained"): true} {
		s := &Server{path: path, log: slog.New(slog.DiscardHandler), retained: openRetainedLog(retainedPath)}
		s.record = &Record{Relay: new(RelayLimits)}
		s.save()
		if s.status().GuardsCommands {
			t.Errorf("%q: the commands count as guarded", retainedPath)
		}
		if isGuardedLater {
			must(t, os.Remove(obstacle))
		}
		s.save()
		if s.status().GuardsCommands != isGuardedLater {
			t.Errorf("%q: got %v", retainedPath, s.saveErr)
		}
		s.Close()
	}
}

func TestServerRepeatsALoginWithAPlainerWill(t *testing.T) {
	centre := listen(t)
	record := &Record{Broker: centre.Addr().String(), Relay: new(RelayLimits)}
	s := &Server{log: slog.New(slog.DiscardHandler), memory: &memory{retained: openRetainedLog("")}}
	site, conn := net.Pipe()
	defer site.Close()
	greeting := make(chan struct{}, 1)
	greeting <- struct{}{}
	go s.serve(t.Context(), conn, record, greeting)
	_, err := site.Write(mqttpacket.AppendConnect(nil, mqttpacket.Connect{Level: mqttpacket.Level5, Flags: mqttpacket.FlagWill}))
	must(t, err)
	for _, attempt := range []struct{ flags, code uint8 }{{0x2c, codeNoRetain}, {0x0c, codeNoQoS}, {0x04, codeNoQoS}} {
		upstream, err := centre.Accept()
		must(t, err)
		defer upstream.Close()
		if c, err := readConnect(newSide(upstream)); err != nil || c.Flags != attempt.flags {
			t.Errorf("got %+v and %v, want the flags %#x", c, err, attempt.flags)
		}
		_, err = upstream.Write(mqttpacket.Append(nil, mqttpacket.CONNACK, 0, 0, attempt.code, 0))
		must(t, err)
	}
	if got, _ := io.ReadAll(site); string(got) != "\x20\x03\x00\x9b\x00" {
		t.Errorf("got %q", got)
	}
}
