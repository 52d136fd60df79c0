//go:build linux

package bench

import (
	"fmt"
	"net/netip"
	"sync"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/certtest"
)

// This file has the part of make bench-fleet in which one hub holds a crowd of idle TLS devices. As in the README, their
// broker runs on the hub's host, and sees their own addresses.

const (
	crowdDevicesPerSite = 50
	// crowdBrokers is how many processes share the broker's port, so that each stays within 20,000 open files.
	crowdBrokers = 4
	// maxCrowdLogins is how many devices log in at once, so that the crowd grows as fast as the machine permits.
	maxCrowdLogins = 64
	// maxDeviceKiB is the target for the hub's memory.
	maxDeviceKiB = 100
)

func crowdedSites() fleetLoad {
	load := tlsSites(tlsAtSites)
	load.Devices, load.IsCrowd = crowdDevicesPerSite, true
	return load
}

// awaitTurn returns when a further device may log in. The device calls the result when it has done so.
func (f *fleet) awaitTurn() (end func()) {
	if !f.IsCrowd {
		return func() {}
	}
	f.logins <- struct{}{}
	return sync.OnceFunc(func() { <-f.logins })
}

// startCrowdBrokers starts the brokers on the hub's host. NAT rules divide the devices among them by their addresses.
func (h *fleetHub) startCrowdBrokers(server netip.AddrPort, certificate, key string) {
	host := h.Site.Router
	host.Run("nft", "table ip brokers { chain in { type nat hook prerouting priority -100; }; }")
	for i := range uint16(crowdBrokers) {
		config, port := fmt.Sprintf("%s/broker-%d.conf", h.lab.Dir, i), server.Port()+i
		const text = "user root\nallow_anonymous true\nconnection_messages false\nlistener %d\ncertfile %s\nkeyfile %s\n"
		certtest.WriteFile(h.T, config, fmt.Appendf(nil, text, port, certificate, key))
		lab.Launch(h.T, "mosquitto", host.Command("sh", "-c", "ulimit -n $(ulimit -Hn); exec mosquitto -c "+config)).AwaitOutput("running")
		const rule = "add rule ip brokers in ip saddr & 0.0.0.%d == 0.0.0.%d tcp dport %d dnat to :%d"
		host.Run("nft", fmt.Sprintf(rule, crowdBrokers-1, i, server.Port(), port))
	}
}

// connectCrowd starts up to n sites, and returns how many the machine has connected in time.
func (h *fleetHub) connectCrowd(n int) (sites int) {
	for began := time.Now(); sites < n && time.Since(began) < *fleetRamp; {
		sites = min(sites+h.load.sitesPerProcess(), n)
		lab.Eventually(h.T, hubHangGuard, func() string {
			r := h.order(fleetOrder{Sites: sites, Wait: lab.HangGuard})
			h.T.Logf("after %.0f s: %v; %d split connections in %d MB", time.Since(began).Seconds(), r, r.Split, h.Memory()/1e6)
			return lab.MissingUnless(r.Ready == sites, fmt.Sprintf("not all of %d sites are ready", sites))
		})
	}
	if sites < n {
		h.T.Errorf("only %d of %d sites have started within -fleet.ramp", sites, n)
	}
	return sites
}

// measureCrowd measures the hub while the devices only keep their connections alive.
func (b *fleetBench) measureCrowd() {
	percent, _ := b.measureCPU(false, 0, *fleetHold)
	r, s, devices := b.order(fleetOrder{}), b.MustStatus(), b.size*b.load.Devices
	adopted, peak := s.Adopted[0], float64(b.peakMemory())
	b.T.Logf("%v; %+v; %+v; resident %d, heap %.0f", r, adopted, s.Memory, b.Memory(), b.heap())
	areAllServed := r.Ready == b.size && r.Split == devices && adopted.TLSAtSites == uint64(devices) && len(adopted.OnHost) > 0
	b.check(areAllServed, "devices whose TLS ends at their site", fmt.Sprint(devices), "%d", adopted.TLSAtSites)
	b.check(r.Broken == 0, fmt.Sprintf("connections broken in %d s", *fleetHold/time.Second), "0", "%d", r.Broken)
	each := peak / 1024 / float64(devices)
	b.check(each <= maxDeviceKiB, "highest resident memory per device", fmt.Sprint(maxDeviceKiB, " KiB"), "%.0f KiB", each)
	b.record("memory counted / highest resident", "", "%.0f / %.0f MB", float64(s.Memory.Used)/1e6, peak/1e6)
	b.record("CPU time, idle", "", "%.0f %% of a core", percent)
}
