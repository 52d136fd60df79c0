//go:build !slim

package firsthop

import (
	"net/netip"
	"testing"
	"testing/synctest"
)

// A refusal is named until it is old and the guest works.
func TestRefusal(t *testing.T) {
	for want, frame := range map[string][]byte{
		`MAC address 52:54:00:12:34:1b was refused: the port has 52:54:00:12:34:0a`:           ipFrame(macB2, udp(a4, far4, 0)),
		`MAC address 52:54:00:12:34:0b was refused: it is a duplicate of the one on port "b"`: ipFrame(macB, udp(a4, far4, 0)),
		`address 10.1.0.12 was refused: it is a duplicate of the one on port "b"`:             ipFrame(macA, udp(b4, far4, 0)),
		`address fd01::12 was refused: it is a duplicate of the one on port "b"`:              dad(macA, b6),
		`address 10.1.0.13 was refused: the port has 10.1.0.11`:                               ipFrame(macA, udp(b4.Next(), far4, 0)),
		`address 10.2.0.10 was refused: it is outside the guests' network`:                    ipFrame(macA, udp(far4, far4, 0)),
	} {
		inLab(t, Config{}, func(l *lab) {
			a, _ := l.two()
			a.send(frame)
			synctest.Sleep(refusalTime)
			if got := l.Ports()[0].Refusal; got != want {
				t.Errorf("%q, want %q", got, want)
			}
			l.wantSent("a", macA, a4, "passed=1")
			if got := l.Ports()[0].Refusal; got != "" {
				t.Errorf("a guest that works has %q", got)
			}
		})
	}
}

func TestRefusedLease(t *testing.T) {
	inLab(t, Config{Addresses: []netip.Prefix{netip.MustParsePrefix("10.1.0.1/30")}}, func(l *lab) {
		l.plug("a", PortConfig{})
		l.plug("b", PortConfig{Addresses: []netip.Addr{router4.Next()}})
		l.dhcp("a", discover(macA, ""))
		if got := l.Ports()[0].Refusal; got != "a lease was refused: 10.1.0.0/30 had no free address" {
			t.Errorf("the refusal is %q, want it to say that 10.1.0.0/30 had no free address", got)
		}
	})
}
