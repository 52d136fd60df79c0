package bridge

import (
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/status"
	"sheaf/internal/base/mqttpacket"
	"sheaf/internal/store/bridgerecord"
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
	s := Open(path, slog.New(slog.DiscardHandler))
	defer s.Close()
	if b := s.Status(); b != nil {
		t.Fatalf("without a record, got %+v", b)
	}
	record := &bridgerecord.Record{Port: uint16(squatter.Addr().(*net.TCPAddr).Port), Broker: centre.Addr().String(), Relay: new(bridgerecord.Relay)}
	must(t, bridgerecord.Write(path, record))
	if c := s.Poll(nil); c != status.BridgeSilent || !strings.Contains(s.Status().Fault, "listen") {
		t.Errorf("with its port in use, got %+v", s.Status())
	}
	squatter.Close()
	if b := s.Status(); *b != (status.Bridge{Port: record.Port}) {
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
	must(t, bridgerecord.Write(path, nil))
	if c := s.Poll(nil); c != "" || s.Status() != nil {
		t.Errorf("after the removal, got %+v", s.Status())
	}
	wantClosed(second)
}
