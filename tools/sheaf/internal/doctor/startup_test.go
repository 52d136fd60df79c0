package doctor

import (
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine"
	"sheaf/tunnel"
)

func TestDoctorAwaitsTheFirstAttempt(t *testing.T) {
	const hub, attempt, timeout = "192.0.2.1:4747", 5 * startupInterval, 100 * startupInterval
	dialling := engine.PeerStatus{Endpoint: hub}
	connected := engine.PeerStatus{Endpoint: hub, Connected: true, Error: "no epoch", RTT: time.Second}
	const lanesDue = laneTime + laneTrips*time.Second
	for name, test := range map[string]struct {
		uptime        time.Duration
		before, after engine.PeerStatus
		want          time.Duration
	}{
		"it succeeds":        {0, dialling, engine.PeerStatus{Endpoint: hub, Up: true}, attempt},
		"it fails":           {0, dialling, engine.PeerStatus{Endpoint: hub, Error: "refused"}, attempt},
		"it hangs":           {0, dialling, dialling, timeout},
		"before the timeout": {timeout - 1, dialling, dialling, startupInterval},
		"at the timeout":     {timeout, dialling, dialling, 0},
		"lanes are opening":  {lanesDue - 1, connected, connected, startupInterval},
		"lanes are overdue":  {lanesDue, connected, connected, 0},
		"another version":    {0, engine.PeerStatus{Endpoint: hub, Connected: true, Cause: engine.CauseNewer}, dialling, 0},
		"it has failed":      {0, engine.PeerStatus{Endpoint: hub, Attempts: 1}, dialling, 0},
		"a standby":          {0, engine.PeerStatus{Endpoint: hub, State: string(tunnel.StateStandby)}, dialling, 0},
		"the peer dials":     {0, engine.PeerStatus{}, dialling, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			s, err := awaitFirstAttempts(timeout, func() (engine.Status, error) {
				peer := test.before
				if time.Since(began) >= attempt {
					peer = test.after
				}
				return engine.Status{Uptime: test.uptime + time.Since(began), Peers: []engine.PeerStatus{peer}}, nil
			})
			if took := time.Since(began); err != nil || took != test.want || s.Uptime != test.uptime+took {
				t.Errorf("%s: got the status of %v after %v, want the last after %v: %v", name, s.Uptime, took, test.want, err)
			}
		})
	}
}
