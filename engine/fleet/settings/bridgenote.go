package settings

import (
	"encoding/binary"
	"fmt"
	"slices"

	"sheaf/engine/status"
	"sheaf/engine/wire"
)

// limitNoteSize is the length of a body that has the central broker's limit.
const limitNoteSize = 5

// bridgeConditions lists the conditions by their numbers on the wire.
var bridgeConditions = []status.BridgeCondition{
	"", status.BridgeStalled, status.BridgeDisconnected, status.BridgeSilent,
	status.BridgeDropping, status.BridgeBehind, status.BridgeRefused,
}

// A bridgeNote is what a hub learns of a bridge. Its limit is zero unless the central broker's
// is the cause of the condition.
type bridgeNote struct {
	condition status.BridgeCondition
	limit     status.BridgeInflight
}

// noteOn returns what a hub learns of a bridge's status.
func noteOn(b status.Bridge) bridgeNote {
	if b.Condition == status.BridgeBehind && b.Inflight.IsCentral && b.Inflight.Needed != 0 {
		return bridgeNote{b.Condition, b.Inflight}
	}
	return bridgeNote{condition: b.Condition}
}

// bridgeNotes holds the reports on the bridges at both ends of a link. An epoch starts without either.
type bridgeNotes struct {
	own            status.Bridge
	written, heard bridgeNote
}

func (b *bridgeNotes) append(dst []byte) []byte {
	n := noteOn(b.own)
	if n == b.written {
		return dst
	}
	b.written = n
	body := []byte{byte(slices.Index(bridgeConditions, n.condition))}
	if n.limit.IsCentral {
		body = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(body, n.limit.Limit), n.limit.Needed)
	}
	return wire.AppendNote(dst, wire.Note{Kind: wire.NoteBridge, Body: body})
}

// receive takes the body of a note from an untrusted peer. The error matches [wire.ErrFrame].
func (b *bridgeNotes) receive(body []byte) error {
	switch isKnown := len(body) > 0 && int(body[0]) < len(bridgeConditions); {
	case isKnown && len(body) == 1:
		b.heard = bridgeNote{condition: bridgeConditions[body[0]]}
	case isKnown && len(body) == limitNoteSize && bridgeConditions[body[0]] == status.BridgeBehind:
		limit := status.BridgeInflight{
			Limit:     binary.BigEndian.Uint16(body[1:]),
			IsCentral: true,
			Needed:    binary.BigEndian.Uint16(body[3:]),
		}
		b.heard = bridgeNote{status.BridgeBehind, limit}
	default:
		return fmt.Errorf("%w: invalid report on a bridge", wire.ErrFrame)
	}
	return nil
}

// ReportBridge sets the status of this gateway's bridge. The peer is sent each change of its condition.
func (l *Link) ReportBridge(b status.Bridge) {
	l.mu.Lock()
	defer l.mu.Unlock()
	hasChanged := noteOn(b) != noteOn(l.bridge.own)
	l.bridge.own = b
	if hasChanged {
		call(l.wakeWriter)
	}
}

// Bridges returns the status of this gateway's bridge, and what is known of the peer's.
func (l *Link) Bridges() (own, peer status.Bridge) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bridge.own, status.Bridge{Condition: l.bridge.heard.condition, Inflight: l.bridge.heard.limit}
}
