//go:build linux

package e2e

import (
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/lab/twins"
)

// coverageGap is well within the devices' keepalive, so plain TCP rides it out.
const coverageGap = 20 * time.Second

// A twinCase is one story of the twin lab.
type twinCase struct {
	name  string
	setup twins.Setup
	run   func(twinLab)
}

type twinLab struct{ *twins.Lab }

func runTwins(t *testing.T, cases []twinCase) {
	lab.Require(t)
	lab.SlimSheaf(t) // A first build would take the CPUs from the parallel tests.
	lab.ParallelUnlimited(t)
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			lab.Parallel(t)
			c.run(twinLab{twins.New(t, c.setup)})
		})
	}
}

// TestTwins compares an adopted site with one that has no gateway, in the commonest events. The typical site is a
// router with the slim build, which ends its devices' TLS.
func TestTwins(t *testing.T) {
	typical := twins.Setup{Slim: true}
	ban := func(l twinLab) {
		l.startInTunnel()
		l.banHub()
	}
	runTwins(t, []twinCase{
		{name: "gap", setup: typical, run: func(l twinLab) {
			l.startInTunnel()
			l.rideOutGap()
		}},
		{name: "hub restart", setup: typical, run: func(l twinLab) {
			l.startInTunnel()
			l.restartHub()
		}},
		{name: "ban", setup: typical, run: ban},
		{name: "meter after a hub crash", setup: typical, run: twinLab.wakeAfterHubCrash},
		{name: "ban with the full build", run: ban},
	})
}

// TestTwinsAtLength has the events that take minutes, and the rarer ones.
func TestTwinsAtLength(t *testing.T) {
	runTwins(t, []twinCase{
		{name: "a gap every two minutes", run: twinLab.keepSavings},
		{name: "return after a hub crash", run: twinLab.returnAfterHubCrash},
		{name: "packet mode", setup: twins.Setup{PacketMode: true}, run: twinLab.meetCommonEvents},
		{name: "TLS at the hub", setup: twins.Setup{TLSAtHub: true}, run: twinLab.meetCommonEvents},
		{name: "full build", run: twinLab.meetCommonEvents},
		{name: "meter after a hub crash", run: twinLab.wakeAfterHubCrash},
		{name: "slim", setup: twins.Setup{Slim: true}, run: twinLab.meetCommonEvents},
		{name: "slim in packet mode", setup: twins.Setup{Slim: true, PacketMode: true}, run: twinLab.meetCommonEvents},
		{name: "slim with legacy iptables", setup: twins.Setup{Slim: true, LegacyFirewall: true}, run: func(l twinLab) {
			l.adoptUnchecked("the rules of the legacy iptables")
			l.meetEvents()
		}},
		{name: "reconnect", run: func(l twinLab) {
			l.startInTunnel()
			l.banHub()
			l.reconnect(l.Hub.Sh, "Asked 1 site")
		}},
		{name: "proxy", run: func(l twinLab) {
			l.Adopt()
			l.Broker.TurnHubAway()
			l.startInTime()
			l.wantDirect(twins.Devices, serverFails)
			l.WakeMeters()
			l.reconnect(l.Gateway.Sh, fmt.Sprintf("Returning %d devices", twins.Devices+1)) // A sleeping meter counts too.
		}},
		{name: "limit", run: func(l twinLab) {
			l.Adopt()
			l.LimitConnections(2)
			l.startInTime()
			_, direct := l.Paths()
			if direct < twins.Devices-2 {
				l.T.Errorf("the limit has turned away only %d devices", direct)
			}
			l.wantDirect(direct, serverFails)
			l.WakeMeters()
			l.Compare("calm at the limit", func() { time.Sleep(time.Minute) }).WantNoWorse(0)
		}},
		{name: "site restart and crash", run: twinLab.restartSite},
		{name: "firewall reload", run: func(l twinLab) {
			l.startInTunnel()
			l.Compare("firewall reload", func() {
				l.ReloadFirewalls()
				l.Hub.AwaitOutput("sheaf status", "chain forward of inet filter does not forward")
			}).WantNoWorse(twins.Devices)
			l.WakeMeters()
		}},
		{name: "reverse path check", run: func(l twinLab) {
			l.CheckReversePaths()
			l.Adopt()
			l.startInTime()
			l.WakeMeters()
		}},
		{name: "legacy firewall", run: func(l twinLab) {
			l.Gateway.Sh("iptables-legacy -A FORWARD -s 10.7.7.7 -j DROP")
			l.adoptUnchecked("the rules of the legacy iptables")
			l.Gateway.Sh("iptables-legacy -P FORWARD DROP")
			l.Gateway.WantOutput("sheaf doctor", "adoption [^\n]*chain FORWARD of iptables-legacy -t filter does not forward")
		}},
		{name: "unread firewall that drops", run: func(l twinLab) {
			l.Gateway.Sh("iptables-legacy -P FORWARD DROP; iptables-legacy -A FORWARD ! -o sheaf0 -j ACCEPT")
			l.Adopt()
			l.Compare("start", func() {
				l.StartDevices()
				l.Hub.AwaitOutput("sheaf status", "do not reach the gateway")
			})
			l.WakeMeters()
			l.Gateway.Sh("iptables-legacy -P FORWARD ACCEPT; sheaf set --reconnect")
			l.awaitTunnel(lab.HangGuard)
		}},
		{name: "firewall without nft", run: func(l twinLab) {
			l.Gateway.Sh("rm $(command -v nft)")
			l.adoptUnchecked("nftables has forward chains, but nft is not installed")
			l.Gateway.WantOutput("sheaf doctor", "warn +adoption +the firewall may block the devices")
		}},
	})
}

// TestTwinsPayAlikeWithEitherBuild runs only the guide's commands at each site, and compares their calm bills.
// The sites run in the same minutes, because other tests can delay the senders, whose messages then need more frames.
func TestTwinsPayAlikeWithEitherBuild(t *testing.T) {
	lab.Require(t)
	lab.SlimSheaf(t) // A first build would delay the slim sites.
	lab.Parallel(t)

	setups := []twins.Setup{{}, {Slim: true}, {Slim: true, LegacyFirewall: true}}
	bills := make([]int, len(setups))
	var sites sync.WaitGroup
	for i, setup := range setups {
		measure := func(t *testing.T) {
			l := twinLab{twins.New(t, setup)}
			l.Adopt()
			l.StartDevices()
			bills[i] = l.Compare("calm", func() { time.Sleep(3 * time.Minute) }).Adopted.Bill
		}
		sites.Go(func() { t.Run(fmt.Sprintf("%+v", setup), measure) })
	}
	sites.Wait()

	for i, bill := range bills[1:] {
		if bill == 0 || float64(bill) > 1.1*float64(bills[0]) {
			t.Errorf("%+v pays %d bytes, and the full build %d", setups[i+1], bill, bills[0])
		}
	}
}

func (l twinLab) startInTunnel() {
	l.T.Helper()
	if out := l.Adopt(); !strings.Contains(out, "In effect") {
		l.T.Fatalf("the adoption prints %q, want it in effect", out)
	}
	l.StartDevices()
	l.wantTunnel()
}

// startInTime starts devices that meet an obstacle, which must cost them only a delay.
func (l twinLab) startInTime() {
	l.T.Helper()
	l.Compare("start", l.StartDevices).WantNoWorse(0)
}

func (l twinLab) wantTunnel() {
	l.T.Helper()
	if tunnel, direct := l.Paths(); tunnel != twins.Devices {
		l.T.Errorf("%d devices use the tunnel, and %d the direct path", tunnel, direct)
	}
	l.WantTLSEnded()
}

// A directCause says why devices use the direct path.
type directCause int

const (
	serverFails     directCause = iota // The server turns the hub away.
	tunnelHasFailed                    // The tunnel works again, but the devices have not returned yet.
)

// wantDirect checks that so many devices use the direct path, and that both gateways give one finding for the cause.
func (l twinLab) wantDirect(devices int, cause directCause) {
	l.T.Helper()
	if _, direct := l.Paths(); direct != devices {
		l.T.Fatalf("%d devices use the direct path, want %d", direct, devices)
	}
	count := fmt.Sprint(devices, ` devices on the direct path`)
	lab.Eventually(l.T, 2*lab.HangGuard, func() string { // The site may pace its reports to one a minute.
		paths := l.Hub.Status().Peers[0].Paths
		return lab.MissingUnless(paths != nil && paths.Direct == devices && paths.DirectWhy != "", fmt.Sprintf("the hub has the paths %+v", paths))
	})
	l.Hub.WantOutput("sheaf peer list", count)
	l.Gateway.WantOutput("sheaf status", count)
	switch cause {
	case serverFails: // The direct path is then a consequence, and no fault of its own.
		l.Hub.WantOutput("sheaf status", fmt.Sprintf(`%s: [^\n]*the site has %d devices on the direct path.*--reconnect`, twins.SiteName, devices))
		l.Hub.WantOutput("sheaf doctor", `warn +reachability.*skip +bypass +`+count)
		l.Gateway.WantOutput("sheaf doctor", `warn +reachability.*skip +adoption [^\n]*`+count)
	case tunnelHasFailed:
		l.Hub.WantOutput("sheaf status", fmt.Sprintf(`%s: %s: \w.*--reconnect`, twins.SiteName, count))
		l.Hub.WantOutput("sheaf doctor", `warn +bypass +`+count)
		l.Gateway.WantOutput("sheaf doctor", `warn +adoption [^\n]*`+count)
	}
}

func (l twinLab) rideOutGap() {
	l.Compare("gap", func() { l.Gap(coverageGap) }).WantNoWorse(0)
	l.wantTunnel()
}

func (l twinLab) restartHub() {
	l.Compare("hub restart", func() { l.Hub.RestartOffline(syscall.SIGTERM) }).WantNoWorse(twins.Devices)
	l.wantTunnel()
}

func (l twinLab) banHub() {
	l.Compare("ban", l.Broker.BanHub).WantNoWorse(twins.Devices)
	l.wantDirect(twins.Devices, serverFails)
	l.WakeMeters()
}

func (l twinLab) wakeAfterHubCrash() {
	l.Adopt()
	l.WakeMeters()
	l.Crash(l.Hub)
	l.WakeMeters()
	l.WakeMeters()
}

// awaitTunnel waits until all devices have returned.
func (l twinLab) awaitTunnel(limit time.Duration) {
	l.T.Helper()
	lab.Eventually(l.T, limit, func() string {
		tunnel, direct := l.Paths()
		return lab.MissingUnless(tunnel == twins.Devices, fmt.Sprint(direct, " devices are still on the direct path"))
	})
}

// reconnect ends the broker's refusal, and brings the devices back with a command on one of the gateways.
func (l twinLab) reconnect(sh func(string) string, want string) {
	l.Broker.AdmitHub()
	l.Compare("reconnect", func() {
		if out := sh("sheaf set --reconnect"); !strings.Contains(out, want) {
			l.T.Errorf("want %q in:\n%s", want, out)
		}
		l.awaitTunnel(lab.HangGuard) // That is far less than the time after which they return by themselves.
	}).WantNoWorse(twins.Devices)
	l.WakeMeters()
	lab.Eventually(l.T, 2*lab.HangGuard, func() string {
		paths := l.Hub.Status().Peers[0].Paths
		return lab.MissingUnless(paths != nil && paths.Direct == 0, fmt.Sprintf("the hub has the paths %+v", paths))
	})
}

func (l twinLab) meetCommonEvents() {
	l.startInTunnel()
	l.meetEvents()
}

func (l twinLab) meetEvents() {
	l.rideOutGap()
	l.banHub()
	l.reconnect(l.Hub.Sh, "Asked 1 site")
	l.restartHub()
}

func (l twinLab) keepSavings() {
	const gaps, period = 3, 2 * time.Minute
	l.startInTunnel()
	calm := l.Compare("calm", func() { time.Sleep(time.Minute) })
	calm.WantNoWorse(0)
	rough := l.Compare("gaps", func() {
		for range gaps {
			l.Gap(coverageGap)
			time.Sleep(period - coverageGap)
		}
	})
	rough.WantNoWorse(0)
	l.wantTunnel()
	lab.Observe(l.T, lab.Sample{What: "saving with gaps, beside a calm link, %", Value: 100 * rough.Saving(), Baseline: 100 * calm.Saving()})
	if calm.Saving() < 0.5 || rough.Saving() < calm.Saving()-0.1 {
		l.T.Errorf("the site saves %.2f of the bill with gaps, and %.2f without", rough.Saving(), calm.Saving())
	}
}

func (l twinLab) returnAfterHubCrash() {
	l.startInTunnel()
	l.Compare("hub crash", func() { l.Crash(l.Hub) }).WantNoWorse(twins.Devices)
	l.Compare("return", func() {
		l.Hub.StartGateway("exec sheaf up")
		l.wantDirect(twins.Devices, tunnelHasFailed)
		l.awaitTunnel(6 * time.Minute)
	}).WantNoWorse(twins.Devices)
}

func (l twinLab) restartSite() {
	const restarts = 5 // Each may meet the devices in another step of their handshakes.
	l.startInTunnel()
	// A device may connect directly while the gateway is away, and is then moved into the tunnel.
	for range restarts {
		l.Compare("site restart", func() {
			l.Gateway.RestartOffline(syscall.SIGTERM)
			l.AwaitDevices()
			l.awaitTunnel(6 * time.Minute)
		}).WantNoWorse(2 * twins.Devices)
	}
	l.Compare("site crash", func() {
		l.Crash(l.Gateway)
		l.WakeMeters()
		l.Gateway.StartGateway("exec sheaf up")
	}).WantNoWorse(2 * twins.Devices)
}

// adoptUnchecked has a site that cannot read its firewall. It must adopt the server, and the hub must give the reason.
func (l twinLab) adoptUnchecked(why string) {
	want := "Accepted, but the site cannot read its firewall (" + why
	if out := l.Adopt(); !strings.Contains(out, want) || strings.Contains(out, "In effect") {
		l.T.Errorf("want %q in:\n%s", want, out)
	}
	l.StartDevices()
	l.wantTunnel()
	l.Hub.WantOutput("sheaf doctor", "skip +adoption +the firewall of "+twins.SiteName+" is not checked")
}
