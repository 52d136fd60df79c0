package socket

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
)

// Runs keep their place among other packets, and are charged before the receiver sees them.
func TestRunsAreReceivedTogether(t *testing.T) {
	const chunk, other, quic = 0x28, 0x2a, 0x40
	conn := listenHost(t, "udp4", "127.0.0.1:0")
	meter := NewMeter()
	account := new(Account)

	var got []string
	isCoalescing := false
	note := func(what string, b, oob []byte) {
		isCoalescing = isCoalescing || groSize(oob) > 0
		meter.mu.Lock()
		defer meter.mu.Unlock()
		v := account.usage[Received]
		got = append(got, fmt.Sprintf("%s of %d bytes, after %d packets of %d", what, len(b), v.Packets, v.Bytes))
	}
	u := NewUDP(conn, UDPConfig{
		Meter: meter, Account: account,
		Receive:    func(b, oob []byte, _ netip.AddrPort) { note("packet", b, oob) },
		ReceiveRun: func(r Run) { note("run", r.Payload, r.OOB) },
		IsRun:      func(payload []byte, _ int) bool { return payload[0] == chunk },
	})

	// send sends some packets and a last one for QUIC, and reads them all.
	send := func(writes ...[]byte) {
		for _, b := range append(writes, []byte{quic}) {
			u.SendBatch(Packet{Payload: b, To: conn.LocalAddr().(*net.UDPAddr)})
		}
		_, err := u.ReadBatch(newMessages(8), 0)
		must(t, err)
	}
	send() // The first read enables GRO.
	send(bytes.Repeat([]byte{chunk}, MaxPayload+100))
	if !isCoalescing {
		t.Skip("the kernel has no segmentation or receive offload for UDP")
	}

	got = nil
	account.usage[Received] = Volume{}
	send([]byte{chunk}, bytes.Repeat([]byte{chunk}, 2*MaxPayload+100), bytes.Repeat([]byte{other}, MaxPayload+100))
	want := []string{
		"packet of 1 bytes, after 1 packets of 29",
		"run of 2500 bytes, after 4 packets of 2613",
		"packet of 1200 bytes, after 5 packets of 3841",
		"packet of 100 bytes, after 6 packets of 3969",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the receiver got\n%q, want\n%q", got, want)
	}
}
