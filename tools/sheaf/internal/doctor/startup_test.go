package doctor

import (
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

func TestDoctorAwaitsTheStartup(t *testing.T) {
	const hub, handshake = "192.0.2.1:4747", 5 * startupInterval
	dialling := status.Peer{Endpoint: hub, Attempts: 1, Error: "no answer"}
	for name, test := range map[string]struct {
		uptime, timeout time.Duration
		before, after   status.Peer
		want            time.Duration
	}{
		"the hub answers":   {0, 0, dialling, status.Peer{Endpoint: hub, Up: true}, handshake},
		"the hub refuses":   {0, 0, dialling, status.Peer{Endpoint: hub, Cause: status.CauseRefused}, handshake},
		"the hub is silent": {0, DefaultTimeout, dialling, dialling, startupTime},
		"a short timeout":   {0, 2 * startupInterval, dialling, dialling, 2 * startupInterval},
		"before the bound":  {startupTime - 1, 0, dialling, dialling, startupInterval},
		"at the bound":      {startupTime, 0, dialling, dialling, 0},
		"a standby":         {0, 0, status.Peer{Endpoint: hub, State: string(tunnel.StateStandby)}, dialling, 0},
		"the peer dials":    {0, 0, status.Peer{}, dialling, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			s, err := awaitStartup(test.timeout, func() (engine.Status, error) {
				peer := test.before
				if time.Since(began) >= handshake {
					peer = test.after
				}
				return engine.Status{Uptime: test.uptime + time.Since(began), Peers: []status.Peer{peer}}, nil
			})
			if took := time.Since(began); err != nil || took != test.want || s.Uptime != test.uptime+took {
				t.Errorf("%s: got the status of %v after %v, want the last after %v: %v", name, s.Uptime, took, test.want, err)
			}
		})
	}
}
