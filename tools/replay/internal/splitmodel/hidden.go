package splitmodel

import (
	"time"

	"sheaf/tools/replay/tlsshape"
)

const (
	// maxKeepalive is the longest write of a hidden protocol that may be a keepalive. It has room for a WebSocket ping
	// with a short payload, and for a wrong guess of the cipher's overhead.
	maxKeepalive = 16
	// answerTime is how soon after a message the other host's write counts as its answer.
	answerTime = 2 * time.Second
)

// A dialogue finds the answers among the writes of a hidden protocol. The zero value has seen no write.
type dialogue struct {
	// Until answerBy, the latest message of the end asker may be answered.
	asker    End
	answerBy time.Duration
}

// isAnswer takes the next write, and reports whether it answers a message.
func (d *dialogue) isAnswer(at time.Duration, from End, size int) bool {
	isAnswer := from != d.asker && at < d.answerBy
	d.asker = from
	d.answerBy = 0
	if !isAnswer && size > maxKeepalive {
		d.answerBy = at + answerTime
	}
	return isAnswer
}

// isOpaque reports whether the stand-in has bytes that the gateways cannot follow, in place of MQTT.
func (s *standIn) isOpaque() bool { return s.hidden != nil && s.guesser.guess == Incompressible }

// appendHidden appends what stands for a write of a protocol other than MQTT.
//
// At worst, the gateways find no messages in that protocol, and each of its keepalives crosses the link. At best, they
// handle it as well as MQTT, so that its short writes stay off the link unless they confirm a message.
func (s *standIn) appendHidden(dst []byte, at time.Duration, from End, w tlsshape.Write) []byte {
	if s.isOpaque() {
		return s.guesser.appendBody(dst, max(w.Size, 1))
	}
	if w.IsLogin || w.MayBeTicket {
		return s.appendPacket(dst, from, w)
	}

	isAnswer := s.hidden.isAnswer(at, from, w.Size)
	switch {
	case isAnswer && w.Size > maxKeepalive:
		return s.appendPublish(s.ways[1-from].appendPuback(dst), nil, w.Size)
	case isAnswer:
		return s.ways[1-from].appendPuback(dst)
	case w.Size > maxKeepalive:
		return s.appendPublish(dst, &s.ways[from], w.Size)
	}
	return appendPing(dst, from)
}
