package settings

import (
	"fmt"

	"sheaf/engine/wire"
)

// replicaNotes holds whether the gateways at both ends of a link have replicas. An epoch starts without any.
type replicaNotes struct{ own, written, heard bool }

func (r *replicaNotes) append(dst []byte) []byte {
	if r.own == r.written {
		return dst
	}

	r.written = r.own
	body := []byte{0}
	if r.own {
		body[0] = 1
	}
	return wire.AppendNote(dst, wire.Note{Kind: wire.NoteReplicas, Body: body})
}

// receive takes the body of a note from an untrusted peer. The error matches [wire.ErrFrame].
func (r *replicaNotes) receive(body []byte) error {
	if len(body) != 1 || body[0] > 1 {
		return fmt.Errorf("%w: invalid note on replicas", wire.ErrFrame)
	}
	r.heard = body[0] == 1
	return nil
}

// ReportReplicas tells the peer whether this hub has other replicas.
func (l *Link) ReportReplicas(hasReplicas bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.replicas.own = hasReplicas
	if l.replicas.own != l.replicas.written {
		call(l.wakeWriter)
	}
}

// PeerHasReplicas reports whether the peer has said in its latest epoch that it is one of several replicas.
func (l *Link) PeerHasReplicas() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.replicas.heard
}
