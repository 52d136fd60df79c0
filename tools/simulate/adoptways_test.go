//go:build linux

package simulate

import (
	"cmp"
	"slices"
	"time"
)

// This file judges on which way each device is after a fault, and how often the gateways disturb it there. It uses only
// what the hosts observe: the address that the broker sees, whose ClientHello it gets, and how soon a ping is answered.

// These are the further promises of recovery in a case whose ways are judged.
const (
	staysExpensive promise = "a device is not on the cheapest way that works for it"
	disturbed      promise = "a device is disturbed too often"
)

const (
	// returnDeadline is the time after the fault at which the devices are inspected.
	returnDeadline = 10 * minute
	// A device whose cheaper way fails only when it is tried may be disturbed firstDayTrials times on the first day, and
	// once on each further one.
	firstDayTrials = 4
)

// An adoptedWay is how a connection reaches the broker. Each costs more than the one before.
type adoptedWay int

const (
	decryptedAtSite adoptedWay = iota
	decryptedAtHub
	unchangedInTunnel
	directly
)

func (w adoptedWay) String() string {
	return [...]string{"decrypted at the site", "decrypted at the hub", "unchanged through the tunnel", "direct"}[w]
}

// way returns how an attempt with a session has reached the broker. Only a site that decrypts can answer a ping sooner
// than the link allows. Without a ping, its connection therefore looks like one that the hub decrypts.
func (a *deviceAttempt) way() adoptedWay {
	switch s := a.sessions[len(a.sessions)-1]; {
	case s.isDirect:
		return directly
	case s.hello == a.hello: // Both are zero without TLS.
		return unchangedInTunnel
	case a.isAnsweredLocally:
		return decryptedAtSite
	}
	return decryptedAtHub
}

func (a *deviceAttempt) hasWorked() bool { return a.served != 0 && len(a.sessions) > 0 }

// bestWay returns the cheapest way that the configuration permits.
func (c *adoptionCase) bestWay() adoptedWay {
	switch {
	case c.Broker.TLS == noTLS, c.Broker.TLS == tlsPassedThrough:
		return unchangedInTunnel
	case c.Broker.TLS == tlsEndsAtSite && c.Split:
		return decryptedAtSite
	}
	return decryptedAtHub
}

// cheapestWay returns the cheapest way that is certain to work for a device, and whether only an attempt can show that
// a cheaper one does not.
func (c *adoptionCase) cheapestWay(d *deviceSpec) (_ adoptedWay, needsTrials bool) {
	best := c.bestWay()
	switch {
	case c.Broker.TurnsHubAway, c.Broker.RefusesTunnel != noRefusal:
		return directly, true
	case d.Firmware == failsHandshake, d.Firmware == breaksAtLogin, d.Firmware == rejectsAfterHandshake:
		return unchangedInTunnel, best != unchangedInTunnel
	case d.Firmware == knowsOnlyCBC, d.Firmware == sendsOtherName, d.Firmware == sendsNoName && c.Broker.HasDefaultCertificate:
		return unchangedInTunnel, false
	}
	return best, false
}

// hidesItsFailure reports whether a device fails on a cheaper way just as a working meter ends its visit. docs/reference/guarantees.md
// lists that under "Limits of adoption".
func (c *adoptionCase) hidesItsFailure(d *deviceSpec) bool {
	if c.Broker.TurnsHubAway && d.isHasty() {
		return true
	}
	pipelinesAtQoS0 := d.Pipelines && (d.Kind != sleepingDevice || d.QoS == 0)
	breaksOff := d.Firmware == breaksAtLogin && c.Broker.isDecryptable()
	return pipelinesAtQoS0 && breaksOff
}

// hidesItsSuccess reports whether a device sends its login and its message at once, inside TLS that the site cannot read.
// docs/reference/guarantees.md says that such a device may stay on the direct path.
func (c *adoptionCase) hidesItsSuccess(d *deviceSpec) bool {
	way, _ := c.cheapestWay(d)
	return d.Kind == sleepingDevice && d.Pipelines && c.Broker.TLS != noTLS && way != decryptedAtSite
}

// mayLoseSaving reports whether the manual promises a device only that it gets in.
func (c *adoptionCase) mayLoseSaving(device int) bool {
	return c.hidesItsSuccess(&c.Devices[device]) || c.hasFailingTwin(device)
}

// mustGetIn reports whether the gateways promise to find a way for a device.
func (c *adoptionCase) mustGetIn(device int) bool {
	d := &c.Devices[device]
	return d.Defect == "" && !c.hidesItsFailure(d) && !c.failsLikeABrokenTwin(device)
}

// calm returns when the fault has ended and all devices have begun.
func (t *adoptionTrial) calm() time.Duration {
	at := t.w.lastFault()
	for _, d := range t.Devices {
		at = max(at, d.Begin)
	}
	return at
}

// inspectionTime returns when the devices must show their ways.
func (t *adoptionTrial) inspectionTime() time.Duration {
	return t.calm() + cmp.Or(t.InspectAfter, returnDeadline)
}

// inspect waits for the time of the inspection, makes each device send a ping, and then lets the case run for its further time.
func (t *adoptionTrial) inspect() {
	w := t.w
	w.pollFor(never, func() bool { return read(w, &w.pending) == 0 })
	w.sleepUntil(t.inspectionTime())
	w.note("INSPECTION")
	close(t.inspection)
	w.poll(func() (isDone bool) {
		t.locked(func() {
			isDone = true
			for device := range t.Devices {
				isDone = isDone && (t.inspected(device) != nil || !t.mustGetIn(device))
			}
		})
		return isDone
	})
	time.Sleep(t.Watch)
}

func (t *adoptionTrial) isInspecting() bool {
	select {
	case <-t.inspection:
		return true
	default:
		return false
	}
}

// notePong records that a device's ping has been answered, and reports whether the inspection needs a second ping.
// A site that doubts the link answers the first one only after a probe, which takes as long as the broker's answer.
func (t *adoptionTrial) notePong(a *deviceAttempt, pingedAt time.Duration) (pingsAgain bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a.isAnsweredLocally = a.isAnsweredLocally || t.w.now()-pingedAt < t.Link.Delay
	if !t.isInspecting() {
		return false
	}
	a.isInspected = a.isAnsweredLocally || a.hasInspectionPong
	a.hasInspectionPong = true
	return !a.isInspected
}

// inspected returns the first attempt of a device that has had a ping answered since the inspection began, or nil.
func (t *adoptionTrial) inspected(device int) *deviceAttempt {
	for _, a := range t.attemptsOf(device) {
		if a.isInspected {
			return a
		}
	}
	return nil
}

// checkWays judges the recovery of a case whose ways are judged.
func (t *adoptionTrial) checkWays() {
	for device := range t.Devices {
		if t.mustGetIn(device) {
			t.checkWay(device)
			t.checkDisturbances(device)
		}
	}
}

// checkWay checks that a device has been served by the inspection, and is then on its cheapest way.
func (t *adoptionTrial) checkWay(device int) {
	cheapest, _ := t.cheapestWay(&t.Devices[device])
	if t.Broker.SpeaksFirst || t.Broker.SpeaksFirstInTLS { // A site answers no pings behind a banner.
		cheapest = max(cheapest, decryptedAtHub)
	}
	deadline := t.inspectionTime()
	switch a := t.inspected(device); {
	case a == nil || t.firstDelivery(device, t.w.lastFault()) > deadline:
		t.w.find(unserved, "device %d, by %v", device, deadline)
	case a.way() > cheapest && !t.mayLoseSaving(device):
		t.w.find(staysExpensive, "%v, and not %v, in %v", a.way(), cheapest, a)
	}
}

// disturbances returns when the gateways have reset a connection of a device on its cheapest way, or have made the next
// attempt after one fail. Only the connections that began after the fault count.
func (t *adoptionTrial) disturbances(device int) (times []time.Duration) {
	cheapest, _ := t.cheapestWay(&t.Devices[device])
	attempts := slices.DeleteFunc(t.attemptsOf(device), func(a *deviceAttempt) bool { return a.began < t.w.lastFault() })
	for i, a := range attempts {
		switch {
		case !a.hasWorked() || a.way() != cheapest || a.ended >= t.stopped:
		case a.reason != endedByBye:
			times = append(times, a.ended)
		case i+1 < len(attempts) && !attempts[i+1].hasWorked():
			times = append(times, attempts[i+1].began)
		}
	}
	return times
}

// checkDisturbances checks that a device is left alone on its cheapest way, apart from the trials that it needs.
func (t *adoptionTrial) checkDisturbances(device int) {
	if t.mayLoseSaving(device) {
		return
	}
	d, times := &t.Devices[device], t.disturbances(device)
	cheapest, needsTrials := t.cheapestWay(d)
	for i, at := range times {
		isPermitted := i < firstDayTrials
		if at >= d.Begin+day {
			isPermitted = i == 0 || times[i-1] < d.Begin+day || at-times[i-1] >= day
		}
		if !needsTrials || !isPermitted {
			t.w.find(disturbed, "device %d, which is %v, at %v", device, cheapest, times)
		}
	}
}
