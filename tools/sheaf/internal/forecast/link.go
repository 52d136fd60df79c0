package forecast

import (
	"time"

	"sheaf/tools/replay"
)

// A siteLink carries the packets of one site, in the tunnel or beside it.
type siteLink struct {
	tunnel *replay.Replay
	// adoption selects the packets for the tunnel if it is enough. If it is nil, the tunnel gets all.
	adoption *adoption
	// direct counts the bytes that pass beside the tunnel.
	direct uint64
}

// Add takes the next packet, which is borrowed for the call.
func (l *siteLink) Add(at time.Duration, packet []byte) error {
	if a := l.adoption; a != nil && a.isEnough && !a.takes(packet) {
		l.direct += uint64(len(packet))
		return nil
	}
	return l.tunnel.Add(at, packet)
}

// finish ends the link at the given time, adds it to the use, and returns its usage.
func (l *siteLink) finish(use *splitUse, end time.Duration) (Usage, error) {
	u, err := use.finish(l.tunnel, end)
	u.Without += l.direct
	u.With += l.direct
	if r := &u.WithCertificate; r.High > 0 {
		r.Low += l.direct
		r.High += l.direct
	}
	return u, err
}
