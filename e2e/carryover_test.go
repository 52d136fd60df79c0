//go:build linux

package e2e

import (
	"os"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/supervisor"
)

// supervisedSplit starts two gateways in split mode, each with a stand-in for systemd.
func supervisedSplit(t *testing.T, fallback string) *lab.SplitLab {
	l := lab.New(t, 2)
	const table = "[split]\nwindow = '300ms'\n"
	gateways := l.Configure(lab.TunnelOptions{
		Offload: true, Fallback: fallback, Tables: map[*lab.Site]string{l.Clients(): table, l.Broker(): table},
	})
	for _, g := range gateways {
		g.Store = supervisor.NewStore(t, 1)
	}
	l.StartAll(gateways...)

	s := &lab.SplitLab{Lab: l, Site: gateways[0], Hub: gateways[1]}
	s.AwaitActive()
	s.Broker().StartMosquittoWith(nil)
	return s
}

// A device keeps its connection and loses nothing, also if the hosts send while a gateway is away. With
// fallback = "plain", neither gateway may withdraw its routes meanwhile.
func TestRestartKeepsConnections(t *testing.T) {
	lab.ParallelUnlimited(t)
	for _, fallback := range []string{"refuse", "plain"} {
		t.Run(fallback, func(t *testing.T) {
			lab.Parallel(t)
			l := supervisedSplit(t, fallback)
			observer := l.Observer("up")
			device := l.Device("device", nil)
			device.SubscribeTo("down")

			var monitors []*lab.Process
			for _, s := range l.Sites {
				monitors = append(monitors, lab.Launch(t, "routes of "+s.Router.Name, s.Router.Command("ip", "monitor", "route")))
			}

			for _, g := range []*lab.Gateway{l.Hub, l.Site, l.Hub} {
				payloads := lab.Numbered(g.Name, 10)
				device.Send("up", 0, payloads[:5]...)
				g.Interrupt()
				device.Send("up", 0, payloads[5:]...)
				observer.Send("down", 1, payloads...)

				g.Start()
				observer.Want(payloads...)
				device.Want(payloads...)
			}
			for _, m := range monitors {
				if changes := m.Log.String(); strings.Contains(changes, "sheaf0") {
					t.Errorf("the restarts changed the %s:\n%s", m.Name, changes)
				}
			}

			l.Site.Terminate()
			device.WantClosed()
		})
	}
}

// If the next process could not take over, a gateway closes its connections and leaves nothing in the store.
func TestRestartWithoutASuccessor(t *testing.T) {
	lab.Parallel(t)
	l := supervisedSplit(t, "")
	device := l.Device("device", nil)
	l.OrFatal(os.WriteFile(l.Site.Config, []byte("[broken"), 0o600))

	l.Site.Interrupt()
	device.WantClosed()

	l.Site.AwaitOutput("cannot take over")
	if files, _ := l.Site.Store.Inheritance(); len(files) > 0 {
		t.Errorf("the store has %d files, want none", len(files))
	}
}
