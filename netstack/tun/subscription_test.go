//go:build linux

package tun

import (
	"errors"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// refuseSubscriptions makes every kernel refuse as gVisor does, by asking for a group that does not exist.
func refuseSubscriptions(t *testing.T) {
	const unknownGroup = 1000
	usual := netlinkGroups
	netlinkGroups = append(slices.Clone(usual), unknownGroup)
	t.Cleanup(func() { netlinkGroups = usual })
}

// A garbage collection must not close the file that has inherited the number of the refused socket.
func TestRefusedSubscriptionClosesNoOtherFile(t *testing.T) {
	refuseSubscriptions(t)
	if _, err := subscribe(netlinkGroups...); !errors.Is(err, errSubscription) {
		t.Fatalf("got %v, want a refusal", err)
	}
	f, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}

	for range 3 {
		runtime.GC()
	}
	if err := f.Close(); err != nil {
		t.Error(err)
	}
}

func TestHostIsPolledWithoutASubscription(t *testing.T) {
	refuseSubscriptions(t)
	h, err := OpenHost(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()

	if n, err := h.Networks(); err != nil || !slices.Contains(n.Own, netip.MustParsePrefix("127.0.0.0/8")) {
		t.Errorf("got %v and %v, want the loopback network", n, err)
	}
	if _, err := OpenHost(new(Interface)); !errors.Is(err, errSubscription) {
		t.Errorf("with a TUN interface: got %v, want a refusal", err)
	}
}

func TestRefusedSubscriptionAdvisesUserspaceMode(t *testing.T) {
	refuseSubscriptions(t)
	_, err := Check(Config{}, Plan{})
	if !errors.Is(err, ErrNoTUN) || !strings.Contains(err.Error(), "use userspace mode") {
		t.Errorf("got %v", err)
	}
}
