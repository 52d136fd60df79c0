package conncore

import (
	"time"

	"sheaf/engine/split/beat"
	"sheaf/engine/split/keepalive"
)

// This file counts the keepalives that TLS or WebSocket's compression hides. The count is a guess, which the
// status uses. The same guess spares the link a probe for each TCP keepalive of a client that pings.

const (
	// maxCompressedBeat is the longest WebSocket frame with a compressed heartbeat of AMQP, which has eight bytes.
	maxCompressedBeat = 16
	// maxEncryptedBeat is the longest TLS 1.2 record with AES-GCM around a masked WebSocket frame with such a heartbeat.
	maxEncryptedBeat = 29 + 14
	// hiddenQuiet is the least silence of both hosts before a keepalive.
	hiddenQuiet = time.Second
)

// A HiddenWatch takes a short write for a keepalive if it answers nothing, and is as long as its host's last such write.
//
// A [Conn] has one. Replay's model of split mode uses it without a Conn.
type HiddenWatch struct {
	activeAt time.Duration // activeAt is when the bytes of either host last crossed.
	lengths  [2]uint8      // lengths is indexed by the sender.
}

// follow takes the length of a host's write, and reports whether that seems to be a keepalive of at most limit bytes.
func (w *HiddenWatch) follow(now, replyTime time.Duration, sender keepalive.Host, length, limit int) bool {
	isUnprompted := now-w.activeAt >= max(hiddenQuiet, replyTime)
	w.activeAt = now
	if !isUnprompted || length > limit {
		return false
	}

	isRepeat := w.lengths[sender] == uint8(length)
	w.lengths[sender] = uint8(length)
	return isRepeat
}

// FollowTLS takes the length of a write that consists of TLS records.
func (w *HiddenWatch) FollowTLS(now, replyTime time.Duration, sender keepalive.Host, length int) {
	w.follow(now, replyTime, sender, length, maxEncryptedBeat)
}

// HasSeenKeepalive reports whether a host has made a write that may be a keepalive, even if it has not repeated it yet.
func (w *HiddenWatch) HasSeenKeepalive(sender keepalive.Host) bool { return w.lengths[sender] != 0 }

// countHidden follows a host's bytes that cross. isMessage is false if they are known to be a keepalive.
func (c *Conn) countHidden(now time.Duration, sender keepalive.Host, length int, isMessage bool) {
	var why beat.Reason
	var limit int
	switch {
	case c.beats.isCompressed() && isMessage:
		why, limit = beat.Compression, maxCompressedBeat
	case c.opening.isTLS && !c.mqtt.IsMQTT() && c.beats.Conn() == nil:
		why, limit = beat.TLS, maxEncryptedBeat
	}
	if c.hidden.follow(now, c.link.ReplyTime(), sender, length, limit) {
		c.link.Counts.Crossed[why]++
	}
}
