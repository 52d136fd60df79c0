package tlsproxy

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"sheaf/netstack/internal/budget"
)

func TestFailedCheckStopsDataInBothDirections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var verdict error
		c, _ := connect(t, &Upstream{Check: func() error { return verdict }}, func(c net.Conn, _ int) {
			go io.Copy(io.Discard, c)
			_, _ = io.WriteString(c, "secret")
		})
		end, err := c.Establish(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := end.Send([]byte("before")); err != nil {
			t.Fatal(err)
		}
		verdict = errors.New("the address has moved")
		if err := end.Send([]byte("after")); err != verdict {
			t.Errorf("Send returns %v", err)
		}
		if _, n, err := end.Receive(budget.New(1<<30, 1<<20)); err != verdict {
			t.Errorf("Receive returns %d bytes and %v", n, err)
		}
	})
}
