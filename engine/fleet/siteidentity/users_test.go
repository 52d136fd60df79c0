package siteidentity_test

import (
	"encoding/json"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/fleet/siteidentity"
	"sheaf/engine/fleet/siteidentity/identitytest"
)

// gateway is the tunnel address of the tests' sites.
var gateway = netip.MustParseAddr("10.99.0.2")

func siteWithLANs() *config.Peer {
	p := peer("plant", 1)
	p.Map = map[string]string{"192.168.1.0/24": "10.77.0.0/24"}
	for _, lan := range []string{"10.1.0.0/24", "10.77.0.0/24", "fd01::/64"} {
		p.Allowed = append(p.Allowed, config.Prefix{Prefix: netip.MustParsePrefix(lan)})
	}
	return p
}

func (s testStore) wantUsers(site *config.Peer, want map[string]bool) {
	s.t.Helper()
	for client, isUser := range want {
		c, err := s.Select(site, netip.MustParseAddr(client), siteidentity.Fingerprint{})
		if err != nil || (c.Certificate != nil) != isUser || strings.Contains(c.Reason, "identity allow plant") == isUser {
			s.t.Errorf("%s: has a certificate: %t, want %t; the reason is %q, and the error %v",
				client, c.Certificate != nil, isUser, c.Reason, err)
		}
	}
}

func TestOnlyIdentityServesTheGatewayAndNamedDevices(t *testing.T) {
	s, site := newStore(t), siteWithLANs()
	id := identitytest.Give(t, s.Store, siteidentity.Peer(site), "pump", time.Time{},
		netip.MustParsePrefix("10.1.0.20/32"), netip.MustParsePrefix("192.168.1.8/30"), netip.MustParsePrefix("fd01::7/128"))
	s.wantUsers(site, map[string]bool{
		"10.99.0.2": true, "10.1.0.20": true, "10.77.0.11": true, "fd01::7": true,
		"10.1.0.21": false, "10.77.0.12": false, "10.77.0.20": false, "fd01::8": false,
	})
	if c, err := s.Select(site, netip.MustParseAddr("10.1.0.21"), id.Fingerprint()); c.Certificate == nil {
		t.Errorf("a device that has presented the certificate does not get it: %q, %v", c.Reason, err)
	}
}

func TestIdentityWithoutUsersServesEveryHostAlsoAfterARenewal(t *testing.T) {
	s, site := newStore(t), siteWithLANs()
	id := s.give(site)
	s.wantUsers(site, map[string]bool{"10.1.0.21": false})
	released, _ := json.Marshal(map[string]any{
		"version": 1, "site": "plant", "identities": []any{map[string]any{"chain": id.Chain, "key": id.Key}},
	})
	must(t, os.WriteFile(s.file(1), released, 0o600))
	s.wantUsers(site, map[string]bool{"10.1.0.21": true})

	s.give(site)
	must(t, s.Update(siteidentity.Peer(site), func(all []siteidentity.Identity) ([]siteidentity.Identity, error) {
		return all[1:], nil
	}))
	s.wantUsers(site, map[string]bool{"10.1.0.21": true})
}

func TestNumberOfDevicesIsBounded(t *testing.T) {
	var devices []netip.Prefix
	for i := range 256 {
		devices = append(devices, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 1, 0, byte(i)}), 32))
	}
	full, err := new(siteidentity.Users).With(append(devices, devices[0]))
	must(t, err)
	if _, err := full.With([]netip.Prefix{netip.MustParsePrefix("10.1.1.0/32")}); err == nil {
		t.Error("a 257th device was accepted")
	}
}
