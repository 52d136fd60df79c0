package tunnel

import (
	"errors"
	"net"
	"os"
	"reflect"
	"testing"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

func listenLight(t *testing.T, network, address string) *lightUDP {
	t.Helper()
	c, err := hostNetwork{}.ListenUDP(network, address)
	if err != nil {
		t.Skipf("needs a socket of %s at %s: %v", network, address, err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(10 * time.Second))
	return c.(*lightUDP)
}

func roomFor(n int) []ipv4.Message {
	return []ipv4.Message{{Buffers: [][]byte{make([]byte, n)}, OOB: make([]byte, 128)}}
}

// Bytes, sender, control messages and flags are those of package net, in every family.
func TestLightUDPIsAsNet(t *testing.T) {
	from := (&ipv4.ControlMessage{Src: net.IPv4(127, 0, 0, 9)}).Marshal()
	for name, w := range map[string]struct {
		network, listen, to string
		oob                 []byte
	}{
		"IPv4": {"udp4", ":0", "127.0.0.1", from}, "bound": {"udp", "127.0.0.1:0", "127.0.0.1", nil},
		"IPv6": {"udp6", "[::1]:0", "::1", nil}, "mapped": {"udp", ":0", "127.0.0.1", from},
	} {
		t.Run(name, func(t *testing.T) {
			c := listenLight(t, w.network, w.listen)
			_ = c.batch.SetControlMessage(ipv4.FlagDst, true)
			to := &net.UDPAddr{IP: net.ParseIP(w.to), Port: c.LocalAddr().(*net.UDPAddr).Port}
			for _, b := range []string{"", "four", "longer"} {
				got, want := roomFor(4), roomFor(4)
				_, _, wrote := c.hostUDP.WriteMsgUDP([]byte(b), w.oob, to)
				_, read := c.hostUDP.ReadBatch(want, 0)
				if err := errors.Join(wrote, read, c.send([]byte(b), w.oob, to), c.receive(&got[0])); err != nil {
					t.Fatal(err)
				}
				if !reflect.DeepEqual(got, want) {
					t.Errorf("got %+v\nwant %+v", got, want)
				}
			}
		})
	}
}

// quic-go tells errors apart by their types.
func TestLightUDPErrors(t *testing.T) {
	c := listenLight(t, "udp4", "127.0.0.1:0")
	self, m := c.LocalAddr().(*net.UDPAddr), &roomFor(4)[0]
	var call *os.SyscallError
	if err := c.send(make([]byte, 1<<16), nil, self); !errors.As(err, &call) || call.Err != unix.EMSGSIZE || call.Syscall != "sendmsg" {
		t.Errorf("too long: %v", err)
	}
	c.SetReadDeadline(time.Now().Add(time.Millisecond))
	if err, ok := c.receive(m).(net.Error); !ok || !err.Timeout() {
		t.Errorf("nothing comes: %v", err)
	}
	c.Close()
	if read, wrote := c.receive(m), c.send(nil, nil, self); !errors.Is(read, net.ErrClosed) || !errors.Is(wrote, net.ErrClosed) {
		t.Errorf("closed: %v; %v", read, wrote)
	}
}

func TestLightUDPZones(t *testing.T) {
	var c lightUDP
	for index, want := range map[int]string{0: "", 1: "lo", 999999999: "999999999"} {
		if got := c.zoneName(index); got != want {
			t.Errorf("zone %d is %q", index, got)
		}
	}
}
