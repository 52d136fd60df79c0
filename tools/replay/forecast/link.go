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

// finish ends the link at the given time, adds it to the use, and returns the runs of the tunnel and of the other traffic.
func (l *siteLink) finish(use *splitUse, end time.Duration) ([]run, error) {
	tunnel, err := use.finish(l.tunnel, end)
	direct := run{Without: l.direct, With: l.direct, weight: 1}
	if tunnel.WithCertificate.High > 0 {
		direct.WithCertificate = replay.Range{Low: l.direct, High: l.direct}
	}
	return []run{tunnel, direct}, err
}
