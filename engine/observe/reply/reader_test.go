package reply

import (
	"bytes"
	"compress/flate"
	"slices"
	"strings"
	"testing"
)

const (
	stompConnect = "CONNECT\n\n\x00"
	upgradeEnd   = "\r\nUpgrade: websocket\r\n\r\n"
	upgrade      = "GET / HTTP/1.1" + upgradeEnd
)

// read passes a request and then a response to a new Reader, in pieces of a size.
func read(request, response string, size int) *Reader {
	r := new(Reader)
	for b := range slices.Chunk([]byte(request), size) {
		r.Client(b)
	}
	for b := range slices.Chunk([]byte(response), size) {
		r.Server(b)
	}
	return r
}

var logins = []struct {
	request, response string
	stage             Stage
	reason            Reason
}{
	{"CONNECT {}\r\n", "", Waiting, Reason{}},
	{"connect\t{}\r\nPING\r\n", "INFO {}\r\n", Asked, Reason{}},
	{"CONNECT {}\r\n", "INFO {}\r\n+OK\r\n", Admitted, Reason{}},
	{"CONNECT {}\r\n", "-ERR 'Secure Connection - TLS Required'\r\n", Refused, Reason{NATS, NATSNeedsTLS}},
	{"CONNECT proxy:443 HTTP/1.1\r\n\r\n", "ERROR\n\n\x00", Unreadable, Reason{}},
	{stompConnect, "\nERROR\n\n\x00", Refused, Reason{Protocol: STOMP}},
	{stompConnect, "HTTP/1.1 400 Bad Request\r\n\r\n", Mismatched, Reason{}},
	{"AMQP\x02\x01\x00\x00", "AMQP\x02\x01\x00\x00\x16\x03\x03\x00\x06\x02\x00\x00\x02\x03\x03", Unreadable, Reason{}},
	{upgrade, "HTTP/1.0 403", Refused, Forbidden},
	{upgrade, "HTTP/1.1 101 OK" + upgradeEnd, Opened, Reason{}},
	{"GET / HTTP/1.1\r\n\r\n", "HTTP/1.1 403", Unreadable, Reason{}},
	{"GET / HTTP/1.1\r\n", "HTTP/1.1 431", Unreadable, Reason{}},
}

func TestLogins(t *testing.T) {
	for _, c := range logins {
		for _, size := range []int{1, MaxMessage} {
			if r := read(c.request, c.response, size); r.Stage() != c.stage || r.Reason() != c.reason {
				t.Errorf("%q and %q in pieces of %d: got the stage %d with %v, want %d with %v",
					c.request, c.response, size, r.Stage(), r.Reason(), c.stage, c.reason)
			}
		}
	}
}

// deflate compresses a host's first message (RFC 7692 section 7.2.1).
func deflate(message string) []byte {
	var b bytes.Buffer
	w, _ := flate.NewWriter(&b, flate.BestCompression)
	_, _ = w.Write([]byte(message))
	_ = w.Flush()
	return bytes.TrimSuffix(b.Bytes(), []byte{0, 0, 0xff, 0xff})
}

const compressing = "HTTP/1.1 101 OK\r\nSec-WebSocket-Extensions: permessage-deflate" + upgradeEnd

func TestCompressedSTOMP(t *testing.T) {
	const login = "CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n\x00"
	for answer, want := range map[string]Stage{"CONNECTED\nversion:1.2\n\n\x00\n": Admitted, "ERROR\n\nno\x00\n": Refused} {
		for _, request := range [][]byte{[]byte(login), deflate(login)} {
			for _, response := range [][]byte{[]byte(answer), deflate(answer)} {
				r := read(upgrade, compressing, MaxMessage)
				r.Client(request)
				r.Server(response)
				if r.Stage() != want {
					t.Errorf("%q and %q: got the stage %d, want %d", request, response, r.Stage(), want)
				}
			}
		}
	}
}

// No content of a WebSocket makes a Reader hold more than a message.
func FuzzFramedReader(f *testing.F) {
	f.Add(deflate("CONNECT\nlogin:guest\n\n\x00"), deflate("ERROR\n\n\x00"))
	f.Fuzz(func(t *testing.T, request, response []byte) {
		r := read(upgrade, compressing, MaxMessage)
		r.Client(request)
		r.Server(response)
		if len(r.request) >= maxOpening || len(r.response) >= MaxMessage {
			t.Errorf("the reader holds %d and %d bytes, want less than %d and %d", len(r.request), len(r.response), maxOpening, MaxMessage)
		}
	})
}

func TestReaderIsBounded(t *testing.T) {
	fill := func(start, end string, size int) string {
		return start + strings.Repeat("x", size-len(start)-len(end)) + end
	}
	const natsConnect, pong = "CONNECT {}\r\n", "\nPONG\n"
	lines := func(total int) string { return strings.Repeat("\n", total-len(natsConnect)-len(pong)) + pong }
	for name, c := range map[string]struct {
		request, response string
		want              Stage
	}{
		"the longest request":  {fill("GET /", upgradeEnd, MaxMessage), "", Asked},
		"a longer request":     {fill("GET /", upgradeEnd, MaxMessage+1), "", Unreadable},
		"the longest response": {stompConnect, fill("ERROR\n\n", "\x00", MaxMessage), Refused},
		"a longer response":    {stompConnect, fill("ERROR\n\n", "\x00", MaxMessage+1), Unreadable},
		"the longest login":    {natsConnect, lines(MaxLogin), Admitted},
		"a longer login":       {natsConnect, lines(MaxLogin + 1), Unreadable},
	} {
		if r := read(c.request, c.response, 1000); r.Stage() != c.want || r.Held() != 0 {
			t.Errorf("%s: got the stage %d and %d bytes held, want %d and none", name, r.Stage(), r.Held(), c.want)
		}
	}
}

// Whether a server admits or refuses a client does not depend on how its bytes are split.
func FuzzReader(f *testing.F) {
	for _, c := range logins {
		f.Add(c.request, c.response)
	}
	f.Fuzz(func(t *testing.T, request, response string) {
		whole, split := read(request, response, MaxLogin), read(request, response, 1)
		isComparable := whole.Protocol() != Unknown && len(request)+len(response) < MaxMessage
		if isComparable && (whole.Reason() != split.Reason() || (whole.Stage() == Admitted) != (split.Stage() == Admitted)) {
			t.Errorf("the stage is %d with %v, and %d with %v in pieces", whole.Stage(), whole.Reason(), split.Stage(), split.Reason())
		}
	})
}
