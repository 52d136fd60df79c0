package socket

import (
	"bytes"
	"net"
	"slices"
	"testing"
	"time"
)

// A batch arrives and is counted as separate datagrams, with or without
// segmentation offload.
func TestSendBatch(t *testing.T) {
	for _, offload := range []bool{true, false} {
		in, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		defer in.Close()
		_ = in.SetReadDeadline(time.Now().Add(time.Minute))
		to, account := in.LocalAddr().(*net.UDPAddr), new(Account)
		out, err := OpenUDP(Host{}, AddrPort(to), UDPConfig{Meter: NewMeter(), Account: account})
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		if !offload {
			out.segmentation = func() []byte { return nil }
		}
		payload := bytes.Repeat([]byte("1234567"), MaxPayload)[:3*MaxPayload+100]
		out.SendBatch(Packet{Payload: payload, To: to})
		b := make([]byte, 2*MaxPayload)
		for want := range slices.Chunk(payload, MaxPayload) {
			if n, err := in.Read(b); err != nil || !bytes.Equal(b[:n], want) {
				t.Fatalf("offload %v: read %d bytes, want %d: %v", offload, n, len(want), err)
			}
		}
		if got := account.usage[Sent]; got.Packets != 4 || got.Bytes != uint64(len(payload)+4*28) {
			t.Errorf("offload %v: counted %+v", offload, got)
		}
	}
}
