package keyless

import (
	"crypto/ecdsa"
	"reflect"
	"strings"
	"testing"
)

func TestQuestionOnTheWire(t *testing.T) {
	transcript := strings.Repeat("h", 32)
	q := &Question{
		Offer: Offer{ServerName: "b", Protocols: []string{"h2", "mqtt"}, HasTLS13: true}, Chain: ChainID([]byte("12345678")),
		Protocol: "mqtt", ToSign: ToSign{Message: []byte(verifyPrefix + transcript), Hash: 4, IsPSS: true},
	}
	want := "\x07" + "12345678" + "\x01b" + "\x08\x02h2\x04mqtt" + "\x02\x04" + transcript
	got, err := AppendQuestion(nil, q)
	parsed, parseErr := ParseQuestion(got)
	if string(got) != want || err != nil || !reflect.DeepEqual(parsed, q) {
		t.Errorf("got %q, %v, which parses as %+v, %v", got, err, parsed, parseErr)
	}
	for size, fits := range map[int]bool{254: true, 255: false} {
		if _, err := AppendQuestion(nil, &Question{Offer: Offer{Protocols: []string{strings.Repeat("p", size)}}}); (err == nil) != fits {
			t.Errorf("a protocol of %d bytes: %v", size, err)
		}
	}
}

func TestMannerOnTheWire(t *testing.T) {
	manner := &Manner{StopsAtTLS12: true, SendsTickets: true}
	q := &Question{Offer: Offer{HasTLS13: true, WantsStaple: true}, Chain: ChainID([]byte("12345678")), Manner: manner}
	const rest = "12345678\x00\x00\x00\x00"
	got, _ := AppendQuestion(nil, q)
	if parsed, err := ParseQuestion(got); string(got) != "\x79"+rest || !reflect.DeepEqual(parsed, q) {
		t.Errorf("the question is %q, which parses as %+v, %v", got, parsed, err)
	}
	q.Manner = nil
	if got, _ := AppendQuestion(nil, q); string(got) != "\x01"+rest {
		t.Errorf("the question for an older hub is %q", got)
	}
	if _, err := ParseQuestion([]byte("\x20" + rest)); err != ErrMalformed {
		t.Errorf("a part of a manner gives %v", err)
	}
	a := &Answer{Verdict: Corrected, Protocol: "p", Manner: manner}
	got, _ = AppendAnswer(nil, a)
	if parsed, err := ParseAnswer(got); string(got) != "\x04\x30\x01p" || !reflect.DeepEqual(parsed, a) {
		t.Errorf("the answer is %q, which parses as %+v, %v", got, parsed, err)
	}
}

func FuzzParseQuestion(f *testing.F) {
	f.Add([]byte("\x7912345678\x00\x00\x00\x00"))
	f.Add([]byte("\x0712345678\x01b\x08\x02h2\x04mqtt\x02\x04" + strings.Repeat("h", 32)))
	f.Add([]byte("\x0012345678\x00\x00\x01\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		q, err := ParseQuestion(b)
		if err != nil {
			return
		}
		_ = q.ToSign.Check(new(ecdsa.PublicKey))
		text, err := AppendQuestion(nil, q)
		if again, _ := ParseQuestion(text); err != nil || !reflect.DeepEqual(again, q) {
			t.Errorf("%+v comes back as %+v: %v", q, again, err)
		}
	})
}

func FuzzParseAnswer(f *testing.F) {
	for _, seed := range []string{"", "\x01", "\x02signature", "\x03\x04mqtt\x00\x01a\x00\x02bc", "\x03\x00\x00", "\x04\x30\x01p"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := ParseAnswer(b)
		if err != nil {
			return
		}
		text, err := AppendAnswer(nil, a)
		if again, _ := ParseAnswer(text); err != nil || !reflect.DeepEqual(again, a) {
			t.Errorf("%+v comes back as %+v: %v", a, again, err)
		}
	})
}
