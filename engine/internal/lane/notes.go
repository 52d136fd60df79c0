package lane

import "sheaf/engine/wire"

// beginNotes lets an epoch of the given wire version exchange notes, before it runs.
func (e *epoch) beginNotes(version uint8) {
	if link := e.lane.Settings; link != nil {
		e.notes = version >= wire.NoteVersion
		link.Begin(version, e.wake)
	}
}

// appendNotes appends the notes that are due. They precede the first echo, which tells the peer that
// there are no more.
func (e *epoch) appendNotes(dst []byte) []byte {
	if !e.notes {
		return dst
	}
	return e.lane.Settings.AppendNotes(dst)
}

// takeNote handles a note at the start of b and returns its length, or 0 if there is none.
func (e *epoch) takeNote(b []byte) (int, error) {
	if !e.notes {
		return 0, nil
	}
	note, n, err := wire.ParseNote(b)
	if n == 0 {
		return 0, err
	}
	return n, e.lane.Settings.Receive(note)
}
