package localnet

import (
	"net"
	"testing"
	"time"
)

// Go's default would probe a metered link every 15 s, and end the connection in an outage of 150 s.
func TestFileConnKeepsTheKeepalive(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	for _, isOn := range []bool{true, false} {
		c, err := net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		want := net.KeepAliveConfig{Enable: isOn, Idle: 2 * time.Minute, Interval: time.Minute, Count: 15}
		if err := c.SetKeepAliveConfig(want); err != nil {
			t.Fatal(err)
		}

		f, err := c.File()
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		resumed, err := Network{}.FileConn(f)
		if err != nil {
			t.Fatal(err)
		}
		defer resumed.Close()

		if got, err := keepaliveOf(f); got != want || err != nil {
			t.Errorf("the keepalive is %+v (%v), want %+v", got, err, want)
		}
	}
}
