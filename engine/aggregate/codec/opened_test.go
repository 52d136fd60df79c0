package codec

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/parsers"
)

// A fakeSealer encrypts a payload by adding the client's port to each byte and appending a two-byte tag. It
// records the calls that it receives.
type fakeSealer struct {
	parity   int            // connections whose client port has this parity are decrypted
	secret   map[uint16]int // bytes of key material to send with the next segment, by client port
	received map[parsers.FlowKey][]byte
	passed   []string
	forgot   []uint16
	err      error
}

func newFakeSealer() *fakeSealer {
	return &fakeSealer{parity: 1, secret: map[uint16]int{}, received: map[parsers.FlowKey][]byte{}}
}

func client(key *parsers.FlowKey) uint16 { return max(key.SrcPort, key.DstPort) }

func (s *fakeSealer) opens(key *parsers.FlowKey) bool { return int(client(key))%2 == s.parity }

func (s *fakeSealer) secretsFor(seg *parsers.Segment) []byte {
	n := s.secret[client(&seg.Key)]
	delete(s.secret, client(&seg.Key))
	return bytes.Repeat([]byte{0xa5}, n)
}

func (s *fakeSealer) open(key *parsers.FlowKey, payload []byte) []byte {
	b := bytes.Clone(payload[:len(payload)-2])
	for i := range b {
		b[i] -= byte(client(key))
	}
	return b
}

func (s *fakeSealer) sealed(port uint16, opened []byte) []byte {
	b := bytes.Clone(opened)
	for i := range b {
		b[i] += byte(port)
	}
	return append(b, byte(port>>8), byte(port))
}

func (s *fakeSealer) Tell(key *parsers.FlowKey, secrets []byte) error {
	s.received[*key] = bytes.Clone(secrets)
	return s.err
}

func (s *fakeSealer) Seal(dst []byte, key *parsers.FlowKey, opened []byte) ([]byte, error) {
	return append(dst, s.sealed(client(key), opened)...), s.err
}

func (s *fakeSealer) Passed(key *parsers.FlowKey, flags uint8, payload []byte) {
	s.passed = append(s.passed, fmt.Sprintf("%d flags %#x %q", client(key), flags, payload))
}

func (s *fakeSealer) Forget(key *parsers.FlowKey) { s.forgot = append(s.forgot, client(key)) }

// sealedFanout sends one message to n clients, encrypted for those whose connections are decrypted, and returns
// the size of the frame.
func sealedFanout(x *exchange, s *fakeSealer, n, round int) int {
	for i := range n {
		payload := codectest.Publish("plant/7", fmt.Sprint("reading ", round), 0)
		if port := uint16(40000 + i); int(port)%2 == s.parity {
			payload = s.sealed(port, payload)
		}
		x.add(0, codectest.Segment{
			Client: 1, Port: i, Down: true, Flags: 0x18, Window: 500,
			Seq: uint32(1000 + 100*round), Ack: 1, Payload: payload,
		}.Packet())
	}
	x.now += 20 * ms
	x.flush(0)
	return x.last[0].size()
}

// Copies of a message form one group even though each was encrypted differently. Unencrypted copies form another,
// and all packets are rebuilt exactly.
func TestOpenedPayloads(t *testing.T) {
	s := newFakeSealer()
	x := newExchange(t, Config{Sealer: s})
	size := 0
	for round := range 20 {
		size = sealedFanout(x, s, 20, round)
		if n := len(x.last[0].groups); n != 2 {
			t.Fatalf("round %d: %d groups", round, n)
		}
	}
	if size > 14 {
		t.Errorf("the last round took %d bytes", size)
	}
}

// The state advances by the length of the encrypted payload. Otherwise sequence and acknowledgement numbers would
// be mispredicted.
func TestOpenedPayloadsTeachSealedLengths(t *testing.T) {
	s := newFakeSealer()
	x := newExchange(t, Config{Sealer: s})
	sealedFanout(x, s, 2, 0)
	end := uint32(1000 + len(codectest.Publish("plant/7", "reading 0", 0)))
	for i, c := range x.encoder(0).contexts {
		want := end
		if int(c.key.DstPort)%2 == s.parity {
			want += 2
		}
		if c.end != want {
			t.Errorf("context %d: ends at %d, expected %d", i, c.end, want)
		}
	}
}

// Key material of any length up to the bound reaches the Sealer exactly once.
func TestSecretsAreSentOnce(t *testing.T) {
	s := newFakeSealer()
	x := newExchange(t, Config{Sealer: s})
	for i, n := range []int{1, 53, maxSecrets} {
		s.secret[uint16(40000+i)] = n
	}
	sealedFanout(x, s, 4, 0)
	for key, b := range s.received {
		want := []int{1, 53, maxSecrets}[client(&key)-40000]
		if len(b) != want || !bytes.Equal(b, bytes.Repeat([]byte{0xa5}, want)) {
			t.Errorf("port %d received %d bytes, expected %d", client(&key), len(b), want)
		}
	}
	if len(s.received) != 3 {
		t.Fatalf("%d flows received secrets", len(s.received))
	}
	if g := &x.decoder(0).read; len(g.Secrets) != 0 {
		t.Error("the last group's secrets are another's")
	}
	clear(s.received)
	sealedFanout(x, s, 4, 1)
	if len(s.received) > 0 {
		t.Error("secrets are sent again")
	}
}

// The decoder erases key material after passing it to the Sealer.
func TestSecretsAreOverwritten(t *testing.T) {
	s := newFakeSealer()
	x := newExchange(t, Config{Sealer: s})
	s.secret[40001] = 48
	x.send(0, codectest.Segment{Client: 1, Port: 1, Down: true, Flags: 0x10, Seq: 1}.Packet())
	if got := x.decoder(0).read.Secrets; len(got) != 48 || !bytes.Equal(got, make([]byte, 48)) {
		t.Errorf("%x is left of the secrets", got)
	}
}

// The encoder panics if it is given more key material than a frame allows.
func TestTooManySecrets(t *testing.T) {
	s := newFakeSealer()
	x := newExchange(t, Config{Sealer: s})
	s.secret[40001] = maxSecrets + 1
	defer func() {
		if err, _ := recover().(error); !errors.Is(err, ErrFrame) {
			t.Errorf("too many secrets cause the panic %v, want ErrFrame", err)
		}
	}()
	x.send(0, codectest.Segment{Client: 1, Port: 1, Down: true, Flags: 0x10, Seq: 1}.Packet())
}

// An error from the Sealer, for either a payload or key material, makes the frame invalid.
func TestSealerRefuses(t *testing.T) {
	for name, secrets := range map[string]int{"payload": 0, "secrets": 40} {
		s := newFakeSealer()
		x := newExchange(t, Config{Sealer: s})
		x.late = true
		s.secret[40001] = secrets
		if secrets == 0 {
			delete(s.secret, 40001)
		}
		payload := s.sealed(40001, codectest.Publish("a", "b", 0))
		f := x.send(0, codectest.Segment{Client: 1, Port: 1, Down: true, Flags: 0x18, Seq: 1, Payload: payload}.Packet())
		s.err = fmt.Errorf("%w: no keys", ErrFrame)
		if _, err := x.decoder(0).Decode(f.Control, f.Literals); !errors.Is(err, ErrFrame) {
			t.Errorf("%s: decoding gives %v, want ErrFrame", name, err)
		}
	}
}

// Sealer.Passed is called for segments with SYN, FIN or RST and for TLS handshake records, and for no others.
func TestSealerSeesHandshakesAndEnds(t *testing.T) {
	s := newFakeSealer()
	s.parity = 2 // No connection is decrypted.
	x := newExchange(t, Config{Sealer: s})
	send := func(flags uint8, payload string) {
		x.send(0, codectest.Segment{Client: 1, Port: 1, Down: true, Flags: flags, Seq: 7, Payload: []byte(payload)}.Packet())
	}
	send(0x02, "")
	send(0x10, "")
	send(0x18, "\x16\x03\x01hello")
	send(0x18, "\x16\x03")
	send(0x18, "\x17\x03\x03data")
	send(0x11, "")
	send(0x04, "")
	want := []string{
		`40001 flags 0x2 ""`, `40001 flags 0x18 "\x16\x03\x01hello"`,
		`40001 flags 0x11 ""`, `40001 flags 0x4 ""`,
	}
	if fmt.Sprint(s.passed) != fmt.Sprint(want) {
		t.Errorf("passed:\n%q, expected\n%q", s.passed, want)
	}
}

// Sealer.Passed receives the re-encrypted payload of a segment that has both data and FIN.
func TestSealerSeesEncryptedFIN(t *testing.T) {
	s := newFakeSealer()
	x := newExchange(t, Config{Sealer: s})
	payload := s.sealed(40001, codectest.Publish("a", "b", 0))
	x.send(0, codectest.Segment{Client: 1, Port: 1, Down: true, Flags: 0x19, Seq: 7, Payload: payload}.Packet())
	if want := fmt.Sprintf("[40001 flags 0x19 %q]", payload); fmt.Sprint(s.passed) != want {
		t.Errorf("passed %v, expected %s", s.passed, want)
	}
}

// Sealer.Forget is called for each flow whose CID is reused.
func TestSealerForgets(t *testing.T) {
	s := newFakeSealer()
	x := newExchange(t, Config{Sealer: s, Limits: small(2)})
	for i := range 4 {
		x.send(0, codectest.Segment{Client: 1, Port: i, Down: true, Flags: 0x10, Seq: 1}.Packet())
	}
	if fmt.Sprint(s.forgot) != "[40000 40001]" {
		t.Errorf("forgot %v", s.forgot)
	}
}
