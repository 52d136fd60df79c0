package replay

// A sentLog holds the packets of one end that wait for their frame, so that they can be compared
// with what the other gateway decodes. It compares each flow's packets in the order in which they were
// sent. The cost of an operation does not depend on the number of flows.
type sentLog struct {
	bytes   []byte
	entries []entry
	taken   int
}

// An entry describes a packet that was sent.
type entry struct {
	flow     *flow
	from, to int // from and to are its bounds in sentLog.bytes.
	number   int // number is its position in the capture.
	next     int // next is the index of the flow's next entry plus one, or 0.
}

// send records a copy of a packet.
func (l *sentLog) send(f *flow, number int, packet []byte) {
	from := len(l.bytes)
	l.bytes = append(l.bytes, packet...)
	l.entries = append(l.entries, entry{flow: f, from: from, to: len(l.bytes), number: number})
	if n := len(l.entries); f.first == 0 {
		f.first, f.last = n, n
	} else {
		l.entries[f.last-1].next = n
		f.last = n
	}
}

// take returns the oldest packet of a flow, which must have one in the sentLog.
func (l *sentLog) take(f *flow) (sent []byte, number int) {
	e := &l.entries[f.first-1]
	f.first = e.next
	l.taken++
	return l.packet(e), e.number
}

func (l *sentLog) packet(e *entry) []byte { return l.bytes[e.from:e.to] }

// size returns how many packets were sent since the last reset.
func (l *sentLog) size() uint64 { return uint64(len(l.entries)) }

func (l *sentLog) empty() bool { return len(l.entries) == 0 }

// pending returns how many of those have not been taken.
func (l *sentLog) pending() uint64 { return uint64(len(l.entries) - l.taken) }

// lost returns the number in the capture of a packet that was not taken.
func (l *sentLog) lost() (number int, any bool) {
	if l.taken == len(l.entries) {
		return 0, false
	}
	for i := range l.entries {
		if f := l.entries[i].flow; f.first != 0 {
			return l.entries[f.first-1].number, true
		}
	}
	return 0, false
}

// reset forgets all packets.
func (l *sentLog) reset() {
	for i := range l.entries {
		l.entries[i].flow.first = 0
	}
	l.bytes = l.bytes[:0]
	l.entries = l.entries[:0]
	l.taken = 0
}
