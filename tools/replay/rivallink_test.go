package replay

import (
	"testing"

	"sheaf/engine/lane/thin"
	"sheaf/internal/base/linksize"
)

func TestRivalUsesADatagramWhileItFits(t *testing.T) {
	const streamOverhead = 60
	for size, want := range map[int]Carried{
		thin.MaxPayload:     {CarrierPackets: 1, BytesWire: thin.MaxPayload + linksize.ThinOverhead},
		thin.MaxPayload + 1: {CarrierPackets: 2, BytesWire: thin.MaxPayload + 1 + 2*streamOverhead},
	} {
		l := newRivalLink(&Config{Link: usualLink()})
		l.send(Up, 0, rivalFrame{size: size, packets: 1, asks: true})
		if isDatagram := size <= thin.MaxPayload; l.ways[Up] != want || l.owesAnswer(Down) != isDatagram {
			t.Errorf("%d bytes cost %+v, want %+v; an answer is owed: %v", size, l.ways[Up], want, l.owesAnswer(Down))
		}
	}
}
