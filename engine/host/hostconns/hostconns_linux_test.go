package hostconns

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"sheaf/internal/testbed/sandboxed"
)

var (
	defaults = timeouts{established: 432000 * time.Second, unacknowledged: 300 * time.Second, timeWait: 120 * time.Second, synSent: 120 * time.Second, synReceived: 60 * time.Second}
	client   = netip.MustParseAddrPort("10.1.0.10:40000")
	server   = netip.MustParseAddrPort("192.0.2.2:1883")
	target   = netip.MustParseAddrPort("10.1.0.1:4748")
)

const tuples = " src=10.1.0.10 dst=192.0.2.2 sport=40000 dport=1883 packets=3 bytes=9 src=10.1.0.1 dst=10.1.0.10 sport=4748 dport=40000 [ASSURED] use=2"

func TestParseLine(t *testing.T) {
	const none = -1
	for start, idle := range map[string]time.Duration{
		"ipv4     2 tcp      6 431990 ESTABLISHED": 10,
		"ipv4     2 tcp      6 280 ESTABLISHED":    20,
		"ipv4     2 tcp      6":                    0,
		"ipv4     2 tcp      6 90 TIME_WAIT":       30,
		"ipv4     2 tcp      6 9 CLOSE":            none,
		"ipv4     2 udp      17 29":                none,
	} {
		got, ok := defaults.parseLine(start + tuples)
		if want := (Conn{client, server, target, netip.AddrPort{}, idle * time.Second, idle == 30, Complete}); ok != (idle != none) || ok && got != want {
			t.Errorf("%s: got %+v, %v", start, got, ok)
		}
	}
}

func TestParseAttempt(t *testing.T) {
	for start, handshake := range map[string]Handshake{"ipv4 2 tcp 6 117 SYN_SENT": Unanswered, "ipv4 2 tcp 6 57 SYN_RECV": Answered} {
		want := Conn{Client: client, Server: server, Target: target, Idle: 3 * time.Second, Handshake: handshake}
		if got, ok := defaults.parseLine(start + tuples); !ok || got != want {
			t.Errorf("%s: got %+v, %v; want %+v", start, got, ok, want)
		}
	}
}

func TestParseTranslatedLine(t *testing.T) {
	line := "ipv4 2 tcp 6 431990 ESTABLISHED src=10.1.0.10 dst=192.0.2.2 sport=40000 dport=1883 src=192.0.2.2 dst=198.51.100.2 sport=1883 dport=50000"
	if got, _ := defaults.parseLine(line); got.Target != server || got.Translated != netip.MustParseAddrPort("198.51.100.2:50000") {
		t.Errorf("got %+v", got)
	}
}

func trackedMessage() []byte {
	b := make([]byte, sizeofNfgenmsg)
	for kind, ends := range map[int][2]netip.AddrPort{nl.CTA_TUPLE_ORIG: {client, server}, nl.CTA_TUPLE_REPLY: {target, client}} {
		tuple := nl.NewRtAttr(unix.NLA_F_NESTED|kind, nil)
		addresses, ports := tuple.AddRtAttr(nl.CTA_TUPLE_IP, nil), tuple.AddRtAttr(nl.CTA_TUPLE_PROTO, nil)
		ports.AddRtAttr(nl.CTA_PROTO_NUM, []byte{unix.IPPROTO_TCP})
		for i, end := range ends {
			addresses.AddRtAttr(nl.CTA_IP_V4_SRC+i, end.Addr().AsSlice())
			ports.AddRtAttr(nl.CTA_PROTO_SRC_PORT+i, nl.BEUint16Attr(end.Port()))
		}
		b = append(b, tuple.Serialize()...)
	}
	return append(b, nl.NewRtAttr(nl.CTA_TIMEOUT, nl.BEUint32Attr(431995)).Serialize()...)
}

func TestParseMessage(t *testing.T) {
	if got, ok := defaults.parseMessage(trackedMessage()); !ok || got != (Conn{client, server, target, netip.AddrPort{}, 5 * time.Second, false, Complete}) {
		t.Errorf("got %+v, %v", got, ok)
	}
}

func TestSockets(t *testing.T) {
	sandboxed.Skip(t, "sock_diag")
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	found := 0
	err = Sockets(func(c Conn) {
		if c.Client.String() == conn.LocalAddr().String() && c.Server.String() == listener.Addr().String() && !c.Closed {
			found++
		}
	})
	if found < 2 || err != nil {
		t.Errorf("found %d of the two sockets: %v", found, err)
	}
}

func TestAccepted(t *testing.T) {
	sandboxed.Skip(t, "sock_diag")
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	server := listener.Addr().(*net.TCPAddr).AddrPort()

	// Each read waits until the kernel has the client's segment.
	for name, c := range map[string]struct {
		act  func(client, accepted net.Conn)
		want Stage
	}{
		"silent":        {func(_, _ net.Conn) {}, Unused},
		"greeted":       {func(_, a net.Conn) { _, _ = a.Write([]byte{0}) }, Unused},
		"client closes": {func(c, a net.Conn) { c.Close(); _, _ = a.Read([]byte{0}) }, Unused},
		"client sends":  {func(c, a net.Conn) { _, _ = c.Write([]byte{0}); _, _ = a.Read([]byte{0}) }, Used},
		"server closes": {func(_, a net.Conn) { a.Close() }, ClosedByServer},
		"client closes after the server": {func(c, a net.Conn) {
			_ = a.(*net.TCPConn).CloseWrite()
			_, _ = c.Read([]byte{0})
			c.Close()
			_, _ = a.Read([]byte{0})
		}, ClosedByBoth},
		"client sends after the server's FIN": {func(c, a net.Conn) {
			_ = a.(*net.TCPConn).CloseWrite()
			_, _ = c.Write([]byte{0})
			_, _ = a.Read([]byte{0})
		}, Used},
	} {
		client, err := net.Dial("tcp", server.String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		accepted, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer accepted.Close()
		c.act(client, accepted)

		var got []Stage
		err = Accepted(server.Port(), func(s Socket) {
			if s.Server.Port() != server.Port() {
				t.Errorf("%s: got the socket %+v, want only those of %v", name, s, server)
			}
			if s.Client.String() == client.LocalAddr().String() {
				got = append(got, s.Stage)
			}
		})
		if err != nil || len(got) == 0 || got[0] != c.want {
			t.Errorf("%s: the stage is %v with the error %v, want %v", name, got, err, c.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(trackedMessage())
	f.Add([]byte("ipv4 2 tcp 6 5 ESTABLISHED" + tuples))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, parse := range []func([]byte) (Conn, bool){
			parseSocket, defaults.parseMessage, func(b []byte) (Conn, bool) { return defaults.parseLine(string(b)) },
		} {
			if c, ok := parse(b); ok && (!c.Client.IsValid() || !c.Server.IsValid() || c.Idle < 0) {
				t.Errorf("got %+v", c)
			}
		}
		if s, ok := parseAccepted(b); ok && (!s.Client.IsValid() || !s.Server.IsValid() || s.Idle < 0) {
			t.Errorf("got %+v", s)
		}
	})
}
