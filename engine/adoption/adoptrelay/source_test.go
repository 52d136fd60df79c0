//go:build !slim

package adoptrelay

import (
	"fmt"
	"strings"
	"testing"

	"sheaf/engine/config"
)

func TestOnlyStreamsToTheHubsHostKeepTheirAddress(t *testing.T) {
	const own = "192.0.2.2:8883"
	for name, c := range map[string]struct {
		table    config.Adoption
		tun      *config.TUN
		asDevice bool
	}{
		"with the key":      {config.Adoption{To: own, DeviceAddresses: true}, new(config.TUN), true},
		"without the key":   {config.Adoption{To: own}, new(config.TUN), false},
		"on another host":   {config.Adoption{DeviceAddresses: true}, new(config.TUN), false},
		"in userspace mode": {config.Adoption{To: own, DeviceAddresses: true}, nil, false},
	} {
		c.table.Server, c.table.Certificate = broker.String(), t.TempDir()
		r := &siteRig{tlsRig: &tlsRig{rig: newRig(t, &config.Config{TUN: c.tun, Adoptions: []config.Adoption{c.table}})}}
		r.adopt(0, broker.String())
		_, _, done := r.open()
		<-done
		s, fromHub := r.status().Adopted[0], r.dials.Load()
		fromDevice, isListed := strings.Contains(s.ConnectionFault, own+" has banned"), fmt.Sprint(s.OnHost) == "["+own+"]"
		if fromDevice != c.asDevice || isListed != c.asDevice || (fromHub == 0) != c.asDevice {
			t.Errorf("%s: %d dials from the hub's address, and the status is %+v", name, fromHub, s)
		}
		if _, err := r.connect(); r.dials.Load() != fromHub+1 {
			t.Errorf("%s: packet mode does not use the hub's address: %v", name, err)
		}
	}
}
