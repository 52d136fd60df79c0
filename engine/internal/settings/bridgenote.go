package settings

import (
	"fmt"
	"slices"

	"sheaf/engine/status"
	"sheaf/engine/wire"
)

// bridgeVersion is the first wire version in which a site reports on its bridge.
const bridgeVersion = 11

// bridgeConditions lists the conditions by their numbers on the wire.
var bridgeConditions = []status.BridgeCondition{"", status.BridgeStalled, status.BridgeDisconnected, status.BridgeSilent, status.BridgeDropping}

// bridgeNotes holds the conditions of the bridges at both ends of a link. An epoch starts without either.
type bridgeNotes struct{ own, written, heard status.BridgeCondition }

func (b *bridgeNotes) append(dst []byte, version uint8) []byte {
	if b.own == b.written || version < bridgeVersion {
		return dst
	}
	b.written = b.own
	return wire.AppendNote(dst, wire.Note{Kind: wire.NoteBridge, Body: []byte{byte(slices.Index(bridgeConditions, b.own))}})
}

// receive takes the body of a note from an untrusted peer. The error matches [wire.ErrFrame].
func (b *bridgeNotes) receive(body []byte) error {
	if len(body) != 1 || int(body[0]) >= len(bridgeConditions) {
		return fmt.Errorf("%w: invalid report on a bridge", wire.ErrFrame)
	}
	b.heard = bridgeConditions[body[0]]
	return nil
}

// ReportBridge sets the condition of this gateway's bridge. The peer is sent each change.
func (l *Link) ReportBridge(c status.BridgeCondition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c != l.bridge.own {
		l.bridge.own = c
		call(l.wakeWriter)
	}
}

// Bridges returns the conditions of this gateway's bridge and of the peer's.
func (l *Link) Bridges() (own, peer status.BridgeCondition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bridge.own, l.bridge.heard
}
