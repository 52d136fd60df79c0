package tun

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// listings returns a function that lists the next text's addresses at each call, and then repeats the last.
// It fails for a text that has no valid addresses.
func listings(texts ...string) func() ([]net.Addr, error) {
	return func() (all []net.Addr, err error) {
		text := texts[0]
		if len(texts) > 1 {
			texts = texts[1:]
		}
		for field := range strings.FieldsSeq(text) {
			ip, network, err := net.ParseCIDR(field)
			if err != nil {
				return nil, err
			}
			all = append(all, &net.IPNet{IP: ip, Mask: network.Mask})
		}
		return all, nil
	}
}

func TestPollerListsNetworks(t *testing.T) {
	for address, want := range map[string]string{
		"127.0.0.1/8": "{[127.0.0.0/8] []}",
		"10.2.0.1/23": "{[10.2.0.1/32 10.2.1.255/32] [10.2.0.0/23]}",
		"10.2.0.1/30": "{[10.2.0.1/32 10.2.0.3/32] [10.2.0.0/30]}",
		"10.2.0.0/31": "{[10.2.0.0/32] [10.2.0.0/31]}",
		"fd02::1/16":  "{[fd02::1/128] [fd02::/16]}",
	} {
		p, err := NewPoller(listings(address))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := p.Networks(); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: got %v and %v, want %s", address, got, err, want)
		}
	}
}

func TestNewPollerNeedsAListing(t *testing.T) {
	if _, err := NewPoller(listings("failure")); err == nil {
		t.Error("a host with unknown addresses counts as one without addresses")
	}
}

// Neither another order nor a failed listing is a change.
func TestPollerReportsOnlyChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, err := NewPoller(listings("fd01::1/64 fd02::1/64", "fd02::1/64 fd01::1/64", "failure", "fd03::1/64"))
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		time.AfterFunc(time.Minute, func() { p.Close() })

		var got []string
		began := time.Now()
		p.Watch(func(n HostNetworks) { got = append(got, fmt.Sprint(time.Since(began), n.Own)) })
		if want := []string{"6s [fd03::1/128]"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
