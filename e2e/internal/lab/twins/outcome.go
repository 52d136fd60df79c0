//go:build linux

package twins

import (
	"fmt"
	"strings"
	"time"

	"sheaf/e2e/internal/lab"
)

const (
	// recoveryGuard bounds the wait for the devices. It lets a client's keepalive end a dead connection.
	recoveryGuard = 2 * keepalive
	// silenceGuard is how much longer than at the control site a device may be silent. It covers the waits of the
	// fall-back and a busy machine, and is too short for a device that only its keepalive has rescued.
	silenceGuard = 45 * time.Second
)

// An Outcome is what the devices of one site have gone through in a period.
type Outcome struct {
	// Logins counts the connections that the broker has accepted, and Wills those that it has published a will for.
	Logins, Wills int
	// Sent counts the readings and commands, and Lost those that never arrived, as MQTT allows when a connection ends.
	Sent, Lost int
	// Violations counts the messages that were acknowledged but never arrived, or arrived twice at QoS 0.
	Violations int
	// Silence is the longest time without a reading from one of the devices, or without a command for it.
	Silence time.Duration
	// Bill is the IP bytes on the site's link.
	Bill int
}

func (o Outcome) String() string {
	return fmt.Sprintf("%d logins, %d wills, %d of %d messages lost, %d violations, silent for %v, %d kB",
		o.Logins, o.Wills, o.Lost, o.Sent, o.Violations, o.Silence.Round(100*time.Millisecond), o.Bill/1000)
}

// A Comparison has the outcomes of one period at both sites.
type Comparison struct {
	lab              *Lab
	event            string
	Adopted, Control Outcome
}

// Compare runs an event, and then waits until new messages of every device arrive. It logs the outcomes.
func (l *Lab) Compare(name string, event func()) *Comparison {
	l.T.Helper()
	c := &Comparison{lab: l, event: name}
	outcomes := map[*Site]*Outcome{l.Adopted: &c.Adopted, l.Control: &c.Control}
	begin := time.Now()
	for s, o := range outcomes {
		o.Bill = -s.bill()
		o.Logins = -l.logins(s)
	}
	event()
	l.AwaitDevices()
	end := l.AwaitDevices() // The messages of the recovery count too.
	for s, o := range outcomes {
		o.Bill += s.bill()
		o.Logins += l.logins(s)
		for _, d := range s.devices {
			o.Wills += len(l.Broker.arrived.of(willTopic + d.id).since(begin))
			for _, f := range d.flows {
				f.addTo(o, begin, end)
			}
		}
	}
	l.T.Logf("%s, %v\nadopted: %v\ncontrol: %v", name, time.Since(begin).Round(time.Second), c.Adopted, c.Control)
	return c
}

func (l *Lab) logins(s *Site) (n int) {
	for _, d := range s.devices {
		n += len(l.Broker.sourcesOf(d.id))
	}
	return n
}

// AwaitDevices waits until each flow has delivered a message that was sent after the call, and returns the time of the
// call. Flows keep their order, so all earlier messages have then arrived or are lost.
func (l *Lab) AwaitDevices() (called time.Time) {
	l.T.Helper()
	called = time.Now()
	lab.Eventually(l.T, recoveryGuard, func() string {
		var stalled []string
		for _, s := range l.sites() {
			for _, d := range s.devices {
				for _, f := range d.flows {
					if !f.worksSince(called) {
						stalled = append(stalled, f.name)
					}
				}
			}
		}
		return lab.MissingUnless(stalled == nil, strings.Join(stalled, ", ")+" do not arrive")
	})
	return called
}

// WantNoWorse checks the adopted site against the control site. The event may reset the given number of connections,
// each of which costs a login, a will, and the messages that are sent while the device is silent.
func (c *Comparison) WantNoWorse(resets int) {
	c.lab.T.Helper()
	a := c.Adopted
	control := c.Control
	inSilence := int(a.Silence/readingInterval+1) + int(a.Silence/commandInterval+1)
	for _, limit := range []struct {
		what      string
		got, most int
	}{
		{"logins", a.Logins, control.Logins + resets},
		{"wills", a.Wills, control.Wills + resets},
		{"lost messages", a.Lost, control.Lost + resets*inSilence},
		{"violations", a.Violations, 0},
		{"seconds of silence", int(a.Silence.Seconds()), int((control.Silence + silenceGuard).Seconds())},
	} {
		if limit.got > limit.most {
			c.lab.T.Errorf("%s: the adopted site has %d %s, want at most %d",
				c.event, limit.got, limit.what, limit.most)
		}
	}
}

// Saving returns the share of the control site's bill that the adopted site has saved.
func (c *Comparison) Saving() float64 { return 1 - float64(c.Adopted.Bill)/float64(c.Control.Bill) }
