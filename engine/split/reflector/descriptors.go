package reflector

import (
	"time"

	"sheaf/netstack"
)

// The kernel completes a client's handshake even if the gateway has no file descriptor to accept it with,
// and the client would then wait in vain. Packet mode needs no descriptor, so the reflector takes
// no client while they are short.

const (
	// spareDescriptors leaves room for the clients that are already connecting, and for the rest of the gateway.
	spareDescriptors = 8
	// They are counted at most once in each countInterval.
	countInterval = 100 * time.Millisecond
)

// hasDescriptors reports whether the process can afford a further client.
func (r *Reflector) hasDescriptors() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.countedAt) >= countInterval {
		r.setStarved(!r.cfg.HasDescriptors(spareDescriptors))
	}
	return !r.isStarved
}

// setStarved records whether the descriptors are short. The caller holds mu.
func (r *Reflector) setStarved(isStarved bool) {
	switch {
	case isStarved && !r.isStarved:
		r.cfg.Log.Warn("new clients use packet mode, because the gateway has too many open files",
			"fix", "raise its limit of file descriptors")
	case r.isStarved && !isStarved:
		r.cfg.Log.Info("the gateway has enough file descriptors again")
	}
	r.isStarved = isStarved
	r.countedAt = time.Now()
}

// turnAway resets the clients that wait for a listener without descriptors, so that they connect again at once.
func (r *Reflector) turnAway(listener *family) {
	var resets [][]byte
	r.mu.Lock()
	r.setStarved(true)
	for _, f := range r.byAlias {
		if f.family == listener && f.state == flowAnswered {
			resets = append(resets, netstack.AppendReset(nil, f.local, f.remote, f.kernelISN+1))
			f.abandon()
		}
	}
	r.mu.Unlock()
	if resets != nil {
		r.cfg.Write(resets)
	}
}
