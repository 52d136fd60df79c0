package mix

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
)

// A reading has about 11 bits of entropy: 4 in the level's step, 6 in the noise and 1 in the state.
type reading struct {
	time                   uint64
	sequence, level, noise uint32
	state                  string
}

// encodings write a reading in common formats. The budget is in bytes per message.
var encodings = []struct {
	name   string
	budget float64
	append func(b []byte, r reading) []byte
}{
	{"json", 2, func(b []byte, r reading) []byte {
		return fmt.Appendf(b, `{"time":%d,"seq":%d,"state":%q,"values":[{"v":%d.%02d},{"v":-%d}]}`,
			r.time, r.sequence, r.state, r.level/100, r.level%100, r.noise)
	}},
	{"line", 2, func(b []byte, r reading) []byte {
		return fmt.Appendf(b, "tank,state=%s level=%d,rssi=%di,n=%d %d000000\n", r.state, r.level, r.noise, r.sequence, r.time)
	}},
	{"csv", 2, func(b []byte, r reading) []byte {
		return fmt.Appendf(b, "12:%02d:%02d;%s;%d;%d;%d", r.time/60000%60, r.time/1000%60, r.state, r.sequence, r.noise, r.level)
	}},
	{"xml", 2, func(b []byte, r reading) []byte {
		return fmt.Appendf(b, `<r n="%d"><state>%s</state><level>%d</level><rssi>%d</rssi></r>`, r.sequence, r.state, r.level, r.noise)
	}},
	{"protobuf", 2.4, func(b []byte, r reading) []byte {
		b = append(append(b, 0x0a, byte(len(r.state))), r.state...)
		for i, v := range []uint64{uint64(r.noise), r.time, uint64(r.sequence), uint64(r.level)} {
			b = binary.AppendUvarint(append(b, byte(i+2)<<3), v)
		}
		return b
	}},
	{"cbor", 2, func(b []byte, r reading) []byte {
		b = append(append(append(b, "\xa5\x65state"...), 0x60|byte(len(r.state))), r.state...)
		b = binary.BigEndian.AppendUint64(append(b, "\x64time\x1b"...), r.time)
		b = binary.BigEndian.AppendUint16(append(b, "\x63seq\x19"...), uint16(r.sequence))
		b = binary.BigEndian.AppendUint32(append(b, "\x65level\x1a"...), r.level)
		return append(append(b, "\x64rssi\x18"...), byte(r.noise))
	}},
	{"struct", 2, func(b []byte, r reading) []byte {
		b = binary.LittleEndian.AppendUint64(b, r.time)
		b = binary.LittleEndian.AppendUint32(b, r.sequence)
		b = binary.LittleEndian.AppendUint32(b, r.level)
		return append(b, byte(r.noise), r.state[0])
	}},
}

const (
	sampleTopics   = 4
	sampleInterval = 1000 // This is the time between a topic's messages in milliseconds.
	sampleHeader   = len("\x30\x00\x00\x06tank/0")
)

// samples returns n MQTT messages, which belong to the topics in turn.
func samples(n int, encode func([]byte, reading) []byte) [][]byte {
	random := rand.NewPCG(1, 2)
	levels := [sampleTopics]uint32{2000, 9990, 50000, 123456}
	messages := make([][]byte, n)
	for i := range messages {
		topic, round, x := i%sampleTopics, uint32(i/sampleTopics), uint32(random.Uint64())
		levels[topic] += x&15 - 7
		b := encode(fmt.Appendf(nil, "\x30\x00\x00\x06tank/%d", topic), reading{
			time: 1700000000000 + uint64(round)*sampleInterval, sequence: round,
			level: levels[topic], noise: 80 + x>>4&63, state: []string{"idle", "filling"}[x>>10&1],
		})
		b[1] = byte(len(b) - 2)
		messages[i] = b
	}
	return messages
}

// randomText returns n characters of six random bits each.
func randomText(random *rand.PCG, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = '0' + byte(random.Uint64()&63)
	}
	return b
}
