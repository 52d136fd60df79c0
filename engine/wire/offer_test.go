package wire

import (
	"bytes"
	"errors"
	"testing"
	"time"
)

const offerVector = "\x05ABCDEFGH\x00\x3c"

func TestOffer(t *testing.T) {
	want := Offer{Session: [8]byte([]byte("ABCDEFGH")), Heartbeat: time.Minute}
	if b := AppendOffer(nil, want); string(b) != offerVector {
		t.Errorf("AppendOffer = %x, want %x", b, offerVector)
	}
	if o, n, err := ParseOffer([]byte(offerVector + "next")); o != want || n != len(offerVector) || err != nil {
		t.Errorf("ParseOffer = %+v, %d, %v, want %+v, %v, nil", o, n, err, want, len(offerVector))
	}
	for text, want := range map[string]error{"": ErrShort, offerVector[:10]: ErrShort, "\x04": nil, offerVector[:10] + "\x00": ErrFrame} {
		if _, n, err := ParseOffer([]byte(text)); n != 0 || !errors.Is(err, want) {
			t.Errorf("ParseOffer(%q) takes %d bytes with the error %v, want none and %v", text, n, err, want)
		}
	}
}

func FuzzParseOffer(f *testing.F) {
	f.Add([]byte(offerVector))
	f.Fuzz(func(t *testing.T, b []byte) {
		if o, n, err := ParseOffer(b); n > 0 && (err != nil || !bytes.Equal(AppendOffer(nil, o), b[:n])) {
			t.Errorf("ParseOffer = %+v, %d, %v, want an offer that encodes to the same bytes", o, n, err)
		}
	})
}
