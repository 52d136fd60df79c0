package codectest

import "time"

// A Sending holds the packets of one frame.
type Sending struct {
	At        time.Duration
	Direction int // 1 from the broker, 0 to the broker
	Packets   [][]byte
}

// Worked returns the packets of the worked example in the documentation: a message to three subscribers, their
// acknowledgements, and the same again 50 ms later. The connections are already established.
func Worked() []Sending {
	down := []Segment{
		{Client: 1, Port: 1, ID: 700, Seq: 1000, Ack: 5000, TSval: 90_000, TSecr: 10_000},
		{Client: 2, Port: 2, ID: 800, Seq: 2000, Ack: 6000, TSval: 91_000, TSecr: 20_000},
		{Client: 3, Port: 3, ID: 900, Seq: 3000, Ack: 7000, TSval: 92_000, TSecr: 30_000},
	}
	var all []Sending
	for round, body := range []string{`{"t":21.4}`, `{"t":21.6}`} {
		messages := Sending{At: time.Duration(round) * 50 * time.Millisecond, Direction: 1}
		acks := Sending{At: messages.At + time.Millisecond, Direction: 0}
		for i := range down {
			s := &down[i]
			id := 7 + 10*i + round
			s.Down = true
			s.Flags = 0x18
			s.Window = 501
			s.Payload = Publish("plant/7", body, id)
			messages.Packets = append(messages.Packets, s.Packet())
			up := Segment{
				Client: s.Client, Port: s.Port, ID: s.ID + 4000, Flags: 0x18, Window: 500,
				Seq: s.Ack, Ack: s.Seq + uint32(len(s.Payload)), TSval: s.TSecr + 10, TSecr: s.TSval,
				Payload: []byte{0x40, 2, 0, byte(id)},
			}
			acks.Packets = append(acks.Packets, up.Packet())
			s.Seq = up.Ack
			s.Ack = up.Seq + 4
			s.ID++
			s.TSval, s.TSecr = s.TSval+50, up.TSval
		}
		all = append(all, messages, acks)
	}
	return all
}
