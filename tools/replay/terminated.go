package replay

import (
	"cmp"
	"fmt"
	"time"

	"sheaf/parsers/ip"
	"sheaf/tools/replay/internal/splitmodel"
	"sheaf/tools/replay/tlsshape"
)

// A Range bounds a number of bytes.
type Range struct {
	Low  uint64 `json:"bytes_low"`
	High uint64 `json:"bytes_high"`
}

// decryptedMargin is the share by which a live link may exceed the model. It raises the high end of a range that has real
// bodies, and therefore no worst case to cover that error.
const decryptedMargin = 0.1

// terminatedTrials predicts the link after an adoption with the certificate, once for each [splitmodel.Guess].
type terminatedTrials struct {
	// trials is empty until TLS is seen or expected, so that a capture without TLS costs no further time.
	trials []*terminatedTrial
	// direct counts the bytes that pass beside the tunnel, because they belong to no adopted server.
	direct uint64
}

type terminatedTrial struct {
	capture *splitmodel.Capture
	model   *splitmodel.Model
	link    splitLink
}

// addTerminated gives a packet of the given flow, which is borrowed for the call, to the trials with TLS termination.
func (t *splitTrials) addTerminated(at time.Duration, f *flow, packet []byte) error {
	all := &t.terminated
	isAdopted := t.adopts(f) && t.decode(packet)
	if !isAdopted && !t.cfg.RoutesOthers {
		all.direct += uint64(len(packet))
		return nil
	}
	if len(all.trials) == 0 {
		expectsTLS := t.cfg.ExpectsTLS != nil && t.cfg.ExpectsTLS()
		isRecord := isAdopted && tlsshape.BeginsWithRecord(t.segment.Payload())
		if !expectsTLS && !isRecord {
			all.direct += uint64(len(packet))
			return nil
		}
		if err := t.startTerminated(); err != nil {
			return err
		}
	}
	from := splitmodel.End(f.dir)
	return all.try(func(trial *terminatedTrial) error {
		if isAdopted {
			if w, ok := trial.capture.Add(at, from, &t.segment); ok {
				return trial.model.Add(at, w)
			}
		}
		return trial.model.AddPacket(at, from, packet)
	})
}

// adopts reports whether the server of a flow is one of those that are adopted.
func (t *splitTrials) adopts(f *flow) bool {
	if t.cfg.IsAdopted == nil {
		return t.covers(f)
	}
	isExcluded := len(t.cfg.Servers) > 0 && !t.covers(f)
	return f.key.Proto == ip.TCP && !isExcluded && t.cfg.IsAdopted(serverOf(f))
}

// startTerminated creates the trials with TLS termination. Their gateways have the first of the windows.
func (t *splitTrials) startTerminated() error {
	for _, guess := range []splitmodel.Guess{splitmodel.Typical, splitmodel.Incompressible} {
		model, link, err := t.newModel(t.cfg.Windows[0], nil, true)
		if err != nil {
			return err
		}
		if guess == splitmodel.Incompressible {
			link.Keepalive = cmp.Or(t.cfg.ShortKeepalive, link.Keepalive)
		}
		capture := splitmodel.NewCapture(t.replay.registry())
		capture.TerminateTLS(splitmodel.Termination{
			Guess: guess, Secrets: t.replay.cfg.Secrets, HidesProtocol: t.cfg.HidesProtocol,
		})
		t.terminated.trials = append(t.terminated.trials, &terminatedTrial{capture: capture, model: model, link: link})
	}
	return nil
}

// try applies a step to each trial.
func (t *terminatedTrials) try(step func(*terminatedTrial) error) error {
	for _, trial := range t.trials {
		if err := step(trial); err != nil {
			return fmt.Errorf("in split mode with TLS termination: %w", err)
		}
	}
	return nil
}

// result returns the bytes on the link, or zero if no TLS connection has got past its handshake.
func (t *terminatedTrials) result() Range {
	if len(t.trials) == 0 || !t.trials[0].capture.HasTerminated() {
		return Range{}
	}
	typical := t.trials[splitmodel.Typical].link.total().BytesWire
	incompressible := t.trials[splitmodel.Incompressible].link.total().BytesWire
	low, high := min(typical, incompressible), max(typical, incompressible)
	if t.trials[0].capture.HasDecrypted() {
		high += uint64(decryptedMargin * float64(high))
	}
	return Range{Low: t.direct + low, High: t.direct + high}
}
