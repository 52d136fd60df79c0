package keyless

import (
	"crypto/ecdsa"
	"crypto/tls"
	"reflect"
	"strings"
	"testing"

	"sheaf/engine/credentials/clientcert"
)

func TestQuestionOnTheWire(t *testing.T) {
	transcript := strings.Repeat("h", 32)
	q := &Question{
		ServerName: "b", Protocols: []string{"h2", "mqtt"}, HasTLS13: true, Chain: ChainID([]byte("12345678")),
		Protocol: "mqtt", ToSign: ToSign{Message: []byte(verifyPrefix + transcript), Hash: 4, IsPSS: true},
	}
	want := "\x0f" + "12345678" + "\x01b" + "\x08\x02h2\x04mqtt" + "\x02\x04" + transcript
	got, err := AppendQuestion(nil, q)
	parsed, parseErr := ParseQuestion(got)
	if string(got) != want || err != nil || !reflect.DeepEqual(parsed, q) {
		t.Errorf("got %q, %v, which parses as %+v, %v", got, err, parsed, parseErr)
	}
	for size, fits := range map[int]bool{254: true, 255: false} {
		if _, err := AppendQuestion(nil, &Question{Protocols: []string{strings.Repeat("p", size)}}); (err == nil) != fits {
			t.Errorf("a protocol of %d bytes: %v", size, err)
		}
	}
}

func TestProfileOnTheWire(t *testing.T) {
	profile := Profile{StopsAtTLS12: true, SendsTickets: true}
	q := &Question{HasTLS13: true, WantsStaple: true, Chain: ChainID([]byte("12345678")), Profile: profile}
	const rest = "12345678\x00\x00\x00\x00"
	got, _ := AppendQuestion(nil, q)
	if parsed, err := ParseQuestion(got); string(got) != "\x79"+rest || !reflect.DeepEqual(parsed, q) {
		t.Errorf("the question is %q, which parses as %+v, %v", got, parsed, err)
	}
	if _, err := ParseQuestion([]byte("\x21" + rest)); err != ErrMalformed {
		t.Errorf("a question without the profile's flag gives %v, want ErrMalformed", err)
	}
	a := &Answer{Verdict: Corrected, Protocol: "p", Profile: profile}
	got, _ = AppendAnswer(nil, a)
	if parsed, err := ParseAnswer(got); string(got) != "\x04\x30\x01p" || !reflect.DeepEqual(parsed, a) {
		t.Errorf("the answer is %q, which parses as %+v, %v", got, parsed, err)
	}
}

func TestRequestForACertificateOnTheWire(t *testing.T) {
	names := Authorities{[]byte("ab"), []byte("c")}
	profile := Profile{AsksForCertificate: true, Authorities: names.ID()}
	q := &Question{Chain: ChainID([]byte("12345678")), Profile: profile, ToSign: ToSign{Message: []byte("m"), Hash: 4}}
	got, _ := AppendQuestion(nil, q)
	if parsed, err := ParseQuestion(got); string(got) != "\x8812345678\x00\x00\x00\x04\xba\x78\x16\xbfm" || !reflect.DeepEqual(parsed, q) {
		t.Errorf("the question is %q, which parses as %+v, %v", got, parsed, err)
	}
	a := &Answer{Verdict: Corrected, Protocol: "p", Profile: profile, Authorities: names}
	got, _ = AppendAnswer(nil, a)
	if parsed, err := ParseAnswer(got); string(got) != "\x04\x80\x00\x07\x00\x02ab\x00\x01c\x01p" || !reflect.DeepEqual(parsed, a) {
		t.Errorf("the answer is %q, which parses as %+v, %v", got, parsed, err)
	}
	for want, r := range map[string]Report{"\x00": {}, "0123456789abcdefghij": {Chain: clientcert.ID([]byte("0123456789abcdef")), Issuer: NameID([]byte("ghij"))}} {
		got := AppendReport(nil, r)
		if parsed, err := ParseReport(got); string(got) != want || parsed != r || err != nil {
			t.Errorf("the report is %q, which parses as %+v, %v", got, parsed, err)
		}
	}
	if _, err := ParseReport(nil); err != ErrMalformed {
		t.Errorf("a missing report gives %v", err)
	}
}

func TestAuthoritiesAreBounded(t *testing.T) {
	for size, fits := range map[int]bool{maxAuthorities - 2: true, maxAuthorities - 1: false} {
		names := Authorities{make([]byte, size)}
		text, _ := AppendAnswer(nil, &Answer{Verdict: Corrected, Profile: Profile{AsksForCertificate: true}, Authorities: names})
		_, err := ParseAnswer(text)
		if kept := AuthoritiesOf(&tls.CertificateRequestInfo{AcceptableCAs: names}); (kept != nil) != fits || (err == nil) != fits {
			t.Errorf("of a name of %d bytes, the hub keeps %d, and the site says %v", size, len(kept), err)
		}
	}
}

func FuzzParseReport(f *testing.F) {
	for _, seed := range []string{"", "\x00", "0123456789abcdefghij", strings.Repeat("\x00", 20)} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := ParseReport(b); err == nil && string(AppendReport(nil, r)) != string(b) {
			t.Errorf("%q parses as %+v", b, r)
		}
	})
}

func FuzzParseQuestion(f *testing.F) {
	f.Add([]byte("\x8812345678\x00\x00\x00\x04abcdm"))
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
	for _, seed := range []string{"", "\x01", "\x02signature", "\x03\x04mqtt\x00\x01a\x00\x02bc", "\x03\x00\x00", "\x04\x30\x01p", "\x04\x80\x00\x03\x00\x01c\x00"} {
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
