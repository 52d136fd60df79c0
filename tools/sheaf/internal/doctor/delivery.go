package doctor

import (
	"context"
	"errors"
	"time"

	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/hostsetup"
	"sheaf/tools/sheaf/internal/mosquitto"
)

// This file judges a bridge by the queue of the running mosquitto.

var fixStall = fixf(`run "%s", which restarts mosquitto and keeps its queue`, advice.Here("sheaf bridge --install"))

const (
	// secondLook is the wait before a queue is read again. A connected bridge sends within milliseconds.
	secondLook = 3 * time.Second
	// countSlack covers the messages that arrive between the gateway's count and the look at the queue.
	countSlack = 100
)

// queueEvidence is what the running mosquitto has shown of a bridge's queue.
type queueEvidence struct {
	err error
	// first and last are the same unless the queue has been read twice.
	first, last mosquitto.Queue
	// isAnswered means that the gateway has seen the central broker acknowledge the bridge's messages.
	isAnswered bool
	isFull     bool
	// accepted counts the messages that the site's broker has accepted in the last acceptedIn, unless that is 0.
	accepted   int
	acceptedIn time.Duration
}

// hasMoved reports whether the first message has left the queue between the two looks.
func (e queueEvidence) hasMoved() bool { return e.first.First != e.last.First }

// isOnItsWay reports whether messages are in flight to a broker that acknowledges. The gateway reports overdue ones.
func (e queueEvidence) isOnItsWay() bool { return e.last.InFlight > 0 && e.isAnswered }

// isBehind reports whether the queue has more messages than have arrived recently, so that its oldest is overdue.
func (e queueEvidence) isBehind() bool {
	return e.acceptedIn > 0 &&
		min(e.first.Length-e.first.Retained, e.last.Length-e.last.Retained) > e.accepted+countSlack
}

// examineQueue reads a bridge's queue, given the gateway's records of its connection.
func examineQueue(
	ctx context.Context, h *hostsetup.Host, b hostsetup.Bridge, c status.Client, served status.Bridge,
) (e queueEvidence) {
	broker, err := h.FindBroker(b.File)
	if err != nil {
		return queueEvidence{err: err}
	}
	e.isAnswered = c.Connected && c.Acknowledged > 0
	e.accepted = served.Accepted
	e.acceptedIn = served.AcceptedIn
	e.first, e.err = broker.SaveQueue(ctx, b.QueueID)
	e.last = e.first
	if e.err == nil && e.first.Length > 0 && b.Local.IsValid() && !e.isOnItsWay() {
		time.Sleep(secondLook)
		e.last, e.err = broker.SaveQueue(ctx, b.QueueID)
	}
	e.isFull = broker.IsFull(e.last)
	return e
}

// judgeDelivery completes the finding on a bridge's connection.
func judgeDelivery(f bridgeFinding, e queueEvidence) bridgeFinding {
	other, hasOtherFile := errors.AsType[*hostsetup.OtherFileError](e.err)
	isQuiet := f.state == bridgeAccepted || f.state == bridgeUnseen
	length := display.Count(uint64(e.last.Length), "message")
	switch {
	case hasOtherFile:
		return bridgeFinding{
			bridgeFailing,
			other.Error() + ", so it neither stores nor forwards the devices' messages",
			plain(other.Repair()),
		}
	case errors.Is(e.err, hostsetup.ErrUnsaved):
		return bridgeFinding{bridgeFailing, f.text + "; " + e.err.Error() + ", so a restart would lose it",
			plain("make room on that disk, and let mosquitto's user write there; do not restart mosquitto before that")}
	case errors.Is(e.err, hostsetup.ErrNoPersistence) && isQuiet:
		return bridgeFinding{
			bridgeImpaired,
			f.text + "; " + e.err.Error(),
			plain("add that line to its configuration, and restart it while the bridge is connected"),
		}
	case e.isFull && (!isQuiet || e.last.InFlight > 0): // Otherwise the stall is the cause.
		if f.fix.IsEmpty() {
			f.fix = plain("send less, or raise max_queued_messages and max_queued_bytes")
		}
		return bridgeFinding{
			bridgeFailing,
			f.text + "; its queue is full with " + length + ", so new ones are dropped",
			f.fix,
		}
	case !isQuiet && e.err == nil && e.last.IsStored:
		f.text += "; its queue holds " + length
	case !isQuiet:
	case e.err != nil:
		f.text += "; its delivery and its queue were not checked: " + e.err.Error()
	case !e.last.IsStored:
		f.text += "; its delivery was not checked, because mosquitto stores no session for it"
	case e.isBehind() && (e.hasMoved() || e.last.InFlight > 0): // Otherwise it is stalled.
		return bridgeFinding{
			bridgeImpaired,
			f.text + "; it is behind: the oldest of its " + length +
				" has waited more than " + display.Duration(e.acceptedIn),
			plain("unless it is catching up after an outage, send less, " +
				"or raise max_inflight_messages in both brokers, which limits the messages per round trip"),
		}
	case e.hasMoved(), e.isOnItsWay():
		f.state = bridgeDelivering
		f.text = f.text + "; it is delivering its queue, which can be saved"
	case e.last.Length == 0 && f.state == bridgeAccepted:
		f.state = bridgeDelivering
		f.text = f.text + "; its queue is empty, and can be saved"
	case e.last.Length == 0:
		f.text += "; its queue is empty, and can be saved"
	case e.first.InFlight+e.last.InFlight == 0:
		return bridgeFinding{
			bridgeFailing,
			f.text + "; but it is stalled, and sends nothing of its queue of " + length,
			fixStall,
		}
	default:
		f.text += "; its delivery was not checked, because no acknowledgement has come yet for its queue of " + length
	}
	return f
}
