package tlsshape

import (
	"encoding/binary"
	"strconv"
	"strings"
	"testing"
	"time"

	"sheaf/parsers/tls"
)

func dataRecord(length int) []byte {
	return append(binary.BigEndian.AppendUint16([]byte{byte(tls.ApplicationData), 3, 3}, uint16(length)), make([]byte, length)...)
}

// evidenceOf repeats a script on a connection that is under way. ">9" is a write of 9 bytes from the client, and "<9" one
// from the server. "." is a pause, and "fin" ends the connection and begins another.
func evidenceOf(script string, overhead int) *Evidence {
	e := new(Evidence)
	w, at := NewWitness(NewConn(false), e), time.Minute
	for word := range strings.FieldsSeq(strings.Repeat(script+" . ", 10)) {
		switch size, _ := strconv.Atoi(word[1:]); word {
		case ".":
			at += 5 * time.Second
		case "fin":
			w.Close(at)
			w = NewWitness(NewConn(false), e)
		default:
			at += 600 * time.Millisecond
			w.Add(at, End(strings.IndexByte("><", word[0])), 0, dataRecord(size+overhead))
		}
	}
	return e
}

func TestWhichRecordsFitMQTT(t *testing.T) {
	for name, c := range map[string]struct {
		script        string
		shows, allows bool
	}{
		"pings":                  {">2 <2", true, true},
		"a message during pings": {">2 >80 <2", true, true},
		"QoS 0":                  {">80", false, true},
		"QoS 1":                  {">80 <4", true, true},
		"QoS 2":                  {">80 <4 >4 <4", true, true},
		"joined PUBACKs":         {"<80 <80 <80 >4 >8", true, true},
		"short lives":            {">30 <4 >80 >2 >2 <2 fin", true, true},
		"WebSocket":              {">8 <4", false, false},
		"WebSocket at QoS 1":     {">86 <6 . >8 <4", false, false},
		"STOMP":                  {">1 . <1 >1", false, false},
		"AMQP":                   {">8 . <8", false, false},
		"NATS":                   {">6 <6", false, false},
		"HTTPS":                  {">200 <900 <5 >2 <2 fin", false, true},
	} {
		e := evidenceOf(c.script, overhead13)
		if e.ShowsMQTT() != c.shows || e.AllowsMQTT() != c.allows {
			t.Errorf("%s: got %+v", name, *e)
		}
		e = evidenceOf(c.script, overheadGCM)
		if e.ShowsMQTT() != c.shows {
			t.Errorf("%s in TLS 1.2: got %+v", name, *e)
		}
	}
}

func TestWhichRecordsShowKeepalives(t *testing.T) {
	for name, c := range map[string]struct {
		script string
		want   bool
	}{
		"MQTT over WebSocket":            {">8 <4", true},
		"a WebSocket server's pings":     {"<2 >6", true},
		"WebSocket pings with a payload": {">12 <8", true},
		"a longer payload":               {">14 <10", false},
		"HTTP/2 with an empty frame":     {">200 <900 <9 >13", false},
		"STOMP":                          {">1", true},
		"AMQP":                           {"<8", true},
		"NATS":                           {">6 <6", true},
		"messages alone":                 {">80 <9", false},
		"chunked HTTPS":                  {">200 <900 <5", false},
		"HTTPS that closes when idle":    {">200 <900 . >2 <2 fin", false},
		"HTTP/2":                         {">200 <900 >13 . >17 <17", false},
	} {
		if e := evidenceOf(c.script, overhead13); e.ShowsKeepalives() != c.want {
			t.Errorf("%s: got %+v, want keepalives: %v", name, *e, c.want)
		}
	}
}

// STOMP's heartbeats in step cannot be told from pings with ChaCha20.
func TestAmbiguousPingsShowNothing(t *testing.T) {
	if e := evidenceOf(">1 <1", overhead13); e.ShowsMQTT() || !e.AllowsMQTT() {
		t.Errorf("got %+v", *e)
	}
}

func TestHowManyMisfitsAreAllowed(t *testing.T) {
	for misfits, want := range map[int]bool{1: true, 2: false} {
		e := Evidence{writes: writesPerMisfit, fits: fitsPerMisfit, misfits: misfits}
		if e.ShowsMQTT() != want || e.AllowsMQTT() != want {
			t.Errorf("%+v: want %v", e, want)
		}
	}
}

func FuzzWitness(f *testing.F) {
	f.Add(dataRecord(19), dataRecord(19), false)
	f.Add(dataRecord(53), []byte("no record"), true)
	f.Fuzz(func(t *testing.T, up, down []byte, hasHandshake bool) {
		var e Evidence
		w := NewWitness(NewConn(hasHandshake), &e)
		for i, b := range [][]byte{up, down, up, down} {
			w.Add(time.Minute, End(i%2), i, b)
		}
		w.Close(time.Minute)
		if min(e.fits, e.misfits, e.keepalives) < 0 || e.fits+e.misfits > e.writes {
			t.Errorf("got %+v", e)
		}
	})
}
