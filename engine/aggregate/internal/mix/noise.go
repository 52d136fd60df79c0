package mix

import "sheaf/engine/aggregate/model"

// A binary message may have a key, a nonce or ciphertext between its ordinary fields. Mixing such noise is slow,
// saves nothing and evicts useful contexts, so it is sent as literal bytes.
const (
	// A run of noise may start when all sources have missed exactly noiseMisses bytes. By then
	// the match source has found the bytes if they are a repeat.
	noiseMisses = 4
	minNoise    = 24
	maxNoise    = 2048
)

func (c *cursor) mayStartNoise() bool {
	hits := c.sources[fromTopic].hits | c.sources[fromField].hits | c.sources[fromMatch].hits
	return hits&(2<<noiseMisses-1) == 1<<noiseMisses
}

// codeNoise codes a run of noise at the start of b, and returns its length, which may be 0.
func (m *Model) codeNoise(coder *model.Coder, c *cursor, b []byte) (n int, err error) {
	if !coder.Reading() {
		n = m.noiseLength(c, b)
	}
	place := hash(c.field, c.offset)
	contexts := Contexts{0, place, hash(place, c.topic), c.topic, c.offset, uint32(len(b))}
	n = int(m.Number(coder, forNoise, &contexts, 0, uint32(n)))
	if n == 0 {
		return 0, nil
	}
	if n < minNoise || n > len(b) {
		return 0, ErrMessage
	}
	if err := codeRaw(coder, b[:n]); err != nil {
		return 0, err
	}
	m.window.append(b[:n])
	c.offset += uint32(n)
	c.recent = 0
	c.carry = 0
	for i := range c.sources {
		c.sources[i] = source{at: c.sources[i].at + uint32(n), hits: 1}
	}
	return n, nil
}

// noiseLength returns the length of the random run at the start of b, or 0 if it is too short or does not look
// random. The run ends where two consecutive bytes match the topic's previous message.
func (m *Model) noiseLength(c *cursor, b []byte) int {
	b = b[:min(len(b), maxNoise)]
	for i, at := 0, c.sources[fromTopic].at; i+1 < len(b); i, at = i+1, at+1 {
		if b[i] == m.window.at(at) && b[i+1] == m.window.at(at+1) {
			b = b[:i]
		}
	}
	if len(b) < minNoise || !model.Noise(b) {
		return 0
	}
	return len(b)
}

// codeRaw appends b to the coder's literal bytes, or fills b from them when reading.
func codeRaw(coder *model.Coder, b []byte) error {
	raw, ok := coder.Literal(b, len(b))
	if !ok {
		return ErrMessage
	}
	if coder.Reading() {
		copy(b, raw)
	}
	return nil
}
