package oneway

import "testing"

func TestRestartAfterEachByteChangesNothing(t *testing.T) {
	for name := range scripts {
		var h hosts
		for i, turn := range inWebSocket(withLogin(name), whole) {
			isOneWay := true
			for at := range len(turn.text) {
				isOneWay = h.write(turn.from, turn.text[at:at+1], 1) && isOneWay
				for side := range h.conns {
					h.conns[side].Restore(h.now, h.conns[side].Save(h.now))
				}
			}
			if isOneWay != turn.isOneWay {
				t.Errorf("%s, turn %d, %.60q: one-way is %v, want %v", name, i, turn.text, isOneWay, turn.isOneWay)
			}
		}
	}
}
