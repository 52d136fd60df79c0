package lane

import (
	"time"

	"sheaf/engine/wire"
)

// Between its frames, a stream carries the records that package record lists. A new kind of record needs
// a line in appendRecords and a case in takeRecord.

// appendRecords appends the records that are due. The offer must come first. The notes precede the
// first echo, which tells the peer that there are no more. The caller holds mu.
func (e *epoch) appendRecords(dst []byte, now time.Duration) []byte {
	dst = e.appendOffer(dst)
	if e.lane.Settings != nil {
		dst = e.lane.Settings.AppendNotes(dst)
	}
	if e.recheck.Load() && !e.core.Path().Silent {
		e.recheck.Store(false)
		dst = append(dst, wire.RecordRecheck)
	}
	return e.appendEchoes(dst, now)
}

// takeRecord hands the record at the start of b to its owner, and returns its length. It returns 0 if b
// begins with the next frame. A record that the epoch does not allow is taken for a frame, which the
// decoder then rejects. b must not be empty. The caller holds mu.
func (e *epoch) takeRecord(now time.Duration, b []byte) (int, error) {
	if e.split.awaited && b[0] != wire.RecordOffer {
		e.missOffer()
	}

	switch b[0] {
	case wire.RecordOffer:
		if e.split.awaited {
			return e.takeOffer(b)
		}
	case wire.RecordEchoRequest, wire.RecordEchoReply:
		return e.takeEcho(now, b)
	case wire.RecordNote:
		if e.lane.Settings != nil {
			return e.takeNote(b)
		}
	case wire.RecordRecheck:
		if e.overTCP {
			e.lane.Recheck()
			return 1, nil
		}
	}
	return e.core.Skip(now, b) // This takes the other records, and frames that came as datagrams first.
}

// ReportOtherLane tells the peer that the other lane has failed. Over TCP that is a connection of its
// own, which only the initiator can replace, and an idle initiator does not know of the failure.
func (l *Lane) ReportOtherLane() {
	if e := l.currentEpoch(); e != nil && e.overTCP {
		e.recheck.Store(true)
		e.wake()
	}
}

// takeNote handles the note at the start of b and returns its length.
func (e *epoch) takeNote(b []byte) (int, error) {
	note, n, err := wire.ParseNote(b)
	if err != nil {
		return 0, err
	}
	return n, e.lane.Settings.Receive(note)
}
