//go:build linux

package simulate

import (
	"testing"
	"time"
)

// These tests run chosen cases whose ways are judged.

func withFirmware(d deviceSpec, f firmware) deviceSpec {
	d.Firmware = f
	return d
}

// runWays runs a case at a typical site, and checks that the inspection finds each device on the given way.
func (s *simulator) runWays(t *testing.T, c *adoptionCase, want ...adoptedWay) *adoptionTrial {
	c.Link, c.Carriers, c.Metered, c.Watch = newLink(100*ms, 1e6), []string{"quic", "tls"}, true, max(c.Watch, minute)
	run := s.checkAdoption(t, c, replayOf(t))
	for device, way := range want {
		if a := run.inspected(device); a != nil && a.way() != way {
			t.Errorf("device %d is %v, want %v", device, a.way(), way)
		}
	}
	return run
}

// The devices first connect during the fault. All but the meter then stay for good.
func TestWaysAfterAFaultOfTheHosts(t *testing.T) {
	s := newSimulator(t)
	devices := []deviceSpec{
		withFirmware(steadyPublisher, pinsCertificate), withFirmware(sleepingMeter, failsOnTickets),
		withFirmware(steadySubscriber, sendsNoName), withFirmware(steadySubscriber, breaksAtLogin),
	}
	devices[0].Timeout = 5 * sec
	for _, kind := range sample(12, []incidentKind{
		brokerRestartsRenewed, hubRenewsFirst, brokerRenewsFirst, certificateExpires, deviceClocksAreWrong, hubClockIsWrong, siteClockIsWrong,
		brokerRestartsBehindProxy, brokerRestartsBusy, brokerRestartsBehindTLSProxy, brokerStalls, proxyTurnsHubAway,
	}) {
		t.Run(string(kind), func(t *testing.T) {
			s.runWays(t, &adoptionCase{
				Split: true, Broker: brokerSpec{TLS: tlsEndsAtSite, StopsAtTLS12: true, HasDefaultCertificate: true},
				Devices: devices, Faults: []incident{{Kind: kind, At: firstSession - sec, Length: 40 * sec}},
			}, decryptedAtSite, decryptedAtSite, unchangedInTunnel, unchangedInTunnel)
		})
	}
}

// The hub starts without the key that the broker still presents. The broker's reload disconnects nobody.
func TestWaysAfterALateReloadOfTheBroker(t *testing.T) {
	newSimulator(t).runWays(t, &adoptionCase{
		Split: true, Broker: brokerSpec{TLS: tlsEndsAtSite}, Devices: []deviceSpec{steadyPublisher, steadySubscriber},
		Faults: []incident{
			{Kind: hubRenewsFirst, At: firstSession + 20*sec, Length: 2 * minute},
			{Kind: hubRestarts, At: firstSession + 30*sec, Length: sec},
		},
	}, decryptedAtSite, decryptedAtSite)
}

// With exact replay, which CI runs, each case lasts into its third day. That takes a minute.
func TestWaysOfDevicesThatNeedTrials(t *testing.T) {
	skipIfShort(t)
	watch := 90 * minute
	if exact {
		watch = 60 * time.Hour
	}
	s := newSimulator(t)
	idle := deviceSpec{Kind: subscribingDevice, Begin: firstSession, Every: 9 * minute, Timeout: 30 * sec, Retry: sec, Keepalive: 20 * minute}
	meter := sleepingMeter
	meter.Every, meter.Tries, meter.Retry = 5*minute, 5, sec
	for name, c := range map[string]struct {
		*adoptionCase
		want []adoptedWay
	}{
		"firmware": {&adoptionCase{Broker: brokerSpec{TLS: tlsEndsAtSite}, Devices: []deviceSpec{
			idle, withFirmware(idle, knowsOnlyCBC), withFirmware(idle, breaksAtLogin), withFirmware(meter, failsHandshake),
		}}, []adoptedWay{decryptedAtSite, unchangedInTunnel, unchangedInTunnel, unchangedInTunnel}},
		"proxy": {&adoptionCase{Broker: brokerSpec{TLS: tlsEndsAtSite, TurnsHubAway: true}, Devices: []deviceSpec{idle, meter}}, []adoptedWay{directly, directly}},
	} {
		t.Run(name, func(t *testing.T) {
			c.Split, c.Watch = true, watch
			run := s.runWays(t, c.adoptionCase, c.want...)
			for device := range c.Devices {
				times := run.disturbances(device)
				t.Logf("device %d is disturbed at %v", device, times)
				if _, needsTrials := c.cheapestWay(&c.Devices[device]); needsTrials && (len(times) == 0 || times[len(times)-1] < watch/2) {
					t.Errorf("device %d has had no trial in the second half of the run", device)
				}
			}
		})
	}
}
