package socket

import "net/netip"

// A Run is several packets from one sender, which the kernel has coalesced (GRO).
type Run struct {
	Payload []byte // Payload holds the packets without gaps.
	Size    int    // Size is the length of each packet but the last, which may be shorter.
	OOB     []byte
	From    netip.AddrPort
}

func (r Run) count() int { return (len(r.Payload) + r.Size - 1) / r.Size }

// A runReader is a [UDPConn] that can pass on a Run as a whole.
type runReader interface {
	// SetRunHandler must be called before the first read. ReadBatch then leaves out the runs for which take reports
	// true, and so may return no packet.
	SetRunHandler(take func(Run) bool)
}

// receivedRun is received for a run. It reports false if the packets must be handled one by one.
func (u *UDP) receivedRun(r Run) bool {
	if !u.cfg.IsRun(r.Payload, r.Size) {
		return false
	}

	// The charge comes first, because the receiver may attribute some of these bytes to overhead.
	n := r.count()
	u.charge(Received, r.From, Volume{Packets: uint64(n), Bytes: uint64(len(r.Payload) + n*UDPHeaders(r.From.Addr()))})
	u.cfg.ReceiveRun(r)
	return true
}
