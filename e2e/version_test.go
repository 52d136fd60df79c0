//go:build linux

package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine"
	"sheaf/engine/status"
	format "sheaf/engine/wire"
	"sheaf/tunnel"
)

// A versionedPeer simulates a gateway with another wire version. It uses the current transport, but announces that
// version in its Hello.
type versionedPeer struct {
	Key, Peer string // These are the key's path and the peer's fingerprint.
	Listen    string // Either Listen or Endpoint is set.
	Endpoint  string
	Version   uint8
}

// impersonate returns what a tunnel needs to stand in for a gateway: the key at a path, and its
// one peer, whose name is "peer".
func impersonate(path, fingerprint, endpoint string) (tunnel.Key, []tunnel.PeerConfig, error) {
	key, err := tunnel.LoadKey(path)
	if err != nil {
		return key, nil, err
	}
	prints, err := engine.Fingerprints{fingerprint}.Parse()
	return key, []tunnel.PeerConfig{{Name: "peer", Fingerprints: prints, Endpoint: endpoint}}, err
}

// runVersionedPeer sends its Hello on every lane and then rejects the lane, as a gateway of that version would.
func runVersionedPeer(a versionedPeer) (any, error) {
	key, peers, err := impersonate(a.Key, a.Peer, a.Endpoint)
	if err != nil {
		return nil, err
	}
	t, err := tunnel.New(tunnel.Config{Key: key, Listen: a.Listen, Peers: peers})
	if err != nil {
		return nil, err
	}
	defer t.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var all sync.WaitGroup
	defer all.Wait()
	for class := range tunnel.NumClasses {
		all.Go(func() {
			for {
				l, err := t.Peer("peer").Lane(ctx, class)
				if err != nil {
					return
				}
				_, _ = l.Write(format.AppendHello(nil, format.Hello{Min: a.Version, Max: a.Version, Limits: format.DefaultLimits}))
				_ = l.SetReadDeadline(time.Now().Add(time.Second))
				_, _ = l.Read(make([]byte, format.HelloLen))
				_ = l.Decline(nil)
			}
		})
	}
	lab.SignalReady()
	lab.AwaitFinish()
	cancel()
	return nil, nil
}

// With a peer of an incompatible version, hosts get unreachable errors. The log, status and doctor say which
// gateway to upgrade, and the tunnel works after the upgrade.
func TestVersions(t *testing.T) {
	lab.Parallel(t)
	for _, test := range []struct {
		strange int // strange is the index of the incompatible gateway.
		version uint8
		fix     string
	}{{1, format.Version + 1, "upgrade sheaf on this host"}, {0, format.MinVersion - 1, "upgrade sheaf on the peer"}} {
		t.Run(fmt.Sprintf("version %d at gateway %d", test.version, 1+test.strange), func(t *testing.T) {
			l := lab.New(t, 2)
			gateways := l.Configure(lab.TunnelOptions{Offload: true})
			g, other := gateways[1-test.strange], gateways[test.strange]
			s := versionedPeer{Key: filepath.Join(l.Dir, other.Site.Router.Name+".key"), Peer: g.Fingerprint, Version: test.version}
			if test.strange == 1 {
				s.Listen = ":4747"
			} else {
				s.Endpoint = g.Site.WAN4.String() + ":4747"
			}
			h := other.Site.Router.StartRole("versioned-peer", s)
			g.Start()
			versions := fmt.Sprintf("versions %d to %d here, %d to %[3]d there", format.MinVersion, format.Version, test.version)
			lab.Eventually(t, lab.HangGuard, func() string {
				st, err := g.Status()
				if err != nil {
					return err.Error()
				}
				p := st.Peers[0]
				return lab.MissingUnless(p.Connected && !p.Up && strings.Contains(p.Error, versions), fmt.Sprintf("not told of the versions, but %+v", p))
			})
			g.Site.LAN.AwaitUnreachable(other.Site.Host4)
			out, err := g.Sheaf("doctor", "-c", g.Config)
			if err == nil || !strings.Contains(out, versions) || !strings.Contains(out, test.fix) {
				t.Errorf("doctor: %v\n%s", err, out)
			}
			if log := g.Log.String(); strings.Count(log, "level=WARN") != 1 || !strings.Contains(log, versions) {
				t.Errorf("not told once, but\n%s", log)
			}
			h.Finish(nil)
			other.Start()
			l.WaitUp(gateways...)
			g.Site.LAN.Ping(true, other.Site.Host4.String())
			if out, err := g.Sheaf("doctor", "-c", g.Config); err != nil {
				t.Errorf("doctor after the upgrade: %v\n%s", err, out)
			}
		})
	}
}

// One gateway temporarily runs an incompatible older version, as in a rolling upgrade. Connections stall, and
// resume once the versions are compatible again.
func TestVersionsInTraffic(t *testing.T) {
	lab.Parallel(t)
	l := newFaultLab(t, 3)
	old, hub := l.gateways[0], l.gateways[1]
	l.runFault(func() {
		old.Terminate()
		h := old.Site.Router.StartRole("versioned-peer", versionedPeer{
			Key: filepath.Join(l.Dir, old.Site.Router.Name+".key"), Peer: hub.Fingerprint,
			Endpoint: hub.Site.WAN4.String() + ":4747", Version: format.MinVersion - 1,
		})
		lab.Eventually(t, lab.HangGuard, func() string {
			return lab.MissingUnless(hub.MustStatus().Peers[0].Cause == status.CauseNewer, "the older one has not called")
		})
		h.Finish(nil)
		old.Start()
	}, acknowledged)
}
