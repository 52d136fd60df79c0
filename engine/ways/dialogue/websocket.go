package dialogue

import (
	"errors"
	"time"

	"sheaf/engine/ways"
	"sheaf/parsers"
	"sheaf/parsers/websocket"
)

// This file follows a login inside WebSocket (RFC 6455).

// maxFrame limits the bytes that are kept of an incomplete frame. A longer frame makes its direction unreadable.
const maxFrame = maxReply

// A webSocket holds the two directions of a connection after its upgrade.
type webSocket struct{ client, server unframer }

// An unframerState says whether one direction of a WebSocket can yield more content.
type unframerState uint8

const (
	framesOpen       unframerState = iota
	framesClosed                   // A Close frame has come.
	framesUnreadable               // A frame is malformed, compressed or too long.
)

// An unframer extracts the content from one direction of a WebSocket, however its bytes are split.
type unframer struct {
	state unframerState
	rest  []byte // rest is the start of an incomplete frame, and is owned.
}

// add returns the content of the frames that end in b, which is borrowed for the call.
func (u *unframer) add(b []byte) (content []byte) {
	for len(b) > 0 && u.state == framesOpen {
		n := min(len(b), maxFrame-len(u.rest))
		u.rest = append(u.rest, b[:n]...)
		b = b[n:]
		content = u.appendContent(content)
	}
	return content
}

// appendContent consumes the complete frames.
func (u *unframer) appendContent(dst []byte) []byte {
	for len(u.rest) > 0 && u.state == framesOpen {
		m, n, err := websocket.Parse(u.rest)
		switch {
		case errors.Is(err, parsers.ErrCut) && len(u.rest) < maxFrame:
			return dst
		case err != nil, m.Compressed, m.Name == websocket.Upgrade:
			u.state = framesUnreadable
		case m.Name == websocket.Close:
			u.state = framesClosed
		case m.Name != websocket.Ping && m.Name != websocket.Pong:
			dst = m.AppendPayload(dst, u.rest)
		}
		u.rest = u.rest[n:]
	}
	u.rest = nil
	return dst
}

// openWebSocket begins the login again, because the server has accepted the upgrade.
func (d *dialogue) openWebSocket(now time.Duration) {
	_, n, _ := websocket.Parse(d.login.response) // The login has parsed the same bytes.
	frames := d.login.response[n:]

	d.stage = answered
	d.answeredAt = now
	if d.login.isWholeSession() { // The client has not waited for the upgrade, or its request was too long to keep.
		d.presume(now)
	}
	d.login = login{}
	d.frames = new(webSocket)
	d.followServerFrames(now, frames)
}

// followClientFrames processes the client's bytes after the upgrade, which are borrowed for the call.
func (d *dialogue) followClientFrames(now time.Duration, b []byte) {
	d.presume(now)
	client := &d.frames.client
	if content := client.add(b); len(content) > 0 {
		d.login.addRequest(content)
	}

	switch {
	case !d.login.mayBeRefused(), client.state != framesOpen && len(d.login.request) == 0:
		d.conclude(ways.Used)
	case client.state != framesOpen: // The server's close may now be the answer to a goodbye.
		d.hasLeft = true
	}
}

// followServerFrames is like followClientFrames for the server's bytes.
func (d *dialogue) followServerFrames(now time.Duration, b []byte) {
	server := &d.frames.server
	if content := server.add(b); len(content) > 0 {
		d.followReply(now, content)
	}

	switch {
	case server.state == framesUnreadable && d.stage == presumed:
		d.conclude(ways.Used)
	case server.state == framesUnreadable:
		d.frames = nil
	case server.state == framesClosed && d.stage == presumed:
		d.serverEnded(now)
	}
}
