package dial

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/base/system"
)

func TestDeadAddressDelaysLittle(t *testing.T) {
	dead, refusing, live, slow := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("192.0.2.3"), netip.MustParseAddr("192.0.2.4")
	const timeout = 10 * time.Second
	for _, test := range []struct {
		addrs []netip.Addr
		took  time.Duration
		err   error
	}{
		{[]netip.Addr{live, dead}, 0, nil},
		{[]netip.Addr{dead, live}, attemptDelay, nil},
		{[]netip.Addr{dead, refusing, dead, live}, 2 * attemptDelay, nil},
		{[]netip.Addr{slow, slow}, time.Second + attemptDelay, nil},
		{[]netip.Addr{refusing, refusing}, 0, system.ECONNREFUSED},
		{[]netip.Addr{dead, dead}, timeout, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			start := time.Now()
			c, err := dialFirst(ctx, func(ctx context.Context, address string) (net.Conn, error) {
				switch netip.MustParseAddrPort(address).Addr() {
				case dead:
					<-ctx.Done()
					return nil, ctx.Err()
				case refusing:
					return nil, system.ECONNREFUSED
				case slow: // This attempt succeeds even after it has lost.
					time.Sleep(time.Second)
				}
				near, far := net.Pipe()
				go far.Read(make([]byte, 1)) // synctest fails if a connection stays open.
				return near, nil
			}, test.addrs, "8883")
			if !errors.Is(err, test.err) || time.Since(start) != test.took {
				t.Errorf("%v: %v after %v", test.addrs, err, time.Since(start))
			}
			if err == nil {
				c.Close()
			}
		})
	}
}

func TestFamiliesAlternate(t *testing.T) {
	var addrs []netip.Addr
	for _, a := range []string{"2001:db8::1", "2001:db8::2", "2001:db8::3", "::ffff:192.0.2.1"} {
		addrs = append(addrs, netip.MustParseAddr(a))
	}
	if got := fmt.Sprint(alternateFamilies(addrs)); got != "[2001:db8::1 192.0.2.1 2001:db8::2 2001:db8::3]" {
		t.Errorf("the order is %s, want [2001:db8::1 192.0.2.1 2001:db8::2 2001:db8::3]", got)
	}
}
