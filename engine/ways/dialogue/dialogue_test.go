package dialogue

import (
	"crypto/tls"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/ways"
	"sheaf/internal/testbed/certtest"
)

// messages holds the bytes for which the scripts have a name.
var messages = map[string]string{
	"CONNECT": "\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00", "PUBLISH": "\x30\x04\x00\x01tx", "DISCONNECT": "\xe0\x00",
	"SUBSCRIBE": "\x82\x06\x00\x01\x00\x01t\x00", "PUBLISH1": "\x32\x06\x00\x01t\x00\x01x",
	"CONNACK": "\x20\x02\x00\x00", "REFUSAL": "\x20\x02\x00\x05", "REFUSAL5": "\x20\x80\x01\x00\x8a",
	"POST": "POST / HTTP/1.1\r\n\r\n", "INFO": "INFO {}\r\n",
	"TOKEN": "\x10\xff\x7f\x00\x04MQTT" + strings.Repeat("x", maxLogin-1-9), "x": "x",
	"hello": tlsRecord(22, 200), "flight": tlsRecord(22, 900), "ccs": tlsRecord(20, 1), "finished12": tlsRecord(22, 40),
	"finished": tlsRecord(23, 53), "data": tlsRecord(23, 40), "short": tlsRecord(23, maxNotice), "alert": tlsRecord(21, 2),
	"ticket": tlsRecord(23, maxRefusal+1), "header": tlsRecord(23, 25), "closeOK": tlsRecord(23, 29),
	"long": tlsRecord(23, 54), "DISCONNECT5": tlsRecord(23, maxNotice+2), "ack": tlsRecord(23, maxNotice+3),
	"DISCONNECT12": tlsRecord(23, 26), "alert12": tlsRecord(21, 26), "header12": tlsRecord(23, 32), "closeOK12": tlsRecord(23, 36),
	"javaFinished": tlsRecord(23, 69), "javaAlert": tlsRecord(23, 35), "javaHeader": tlsRecord(23, 41), "javaCloseOK": tlsRecord(23, 45),
	"block": tlsRecord(23, 512+16), "connack": tlsRecord(23, 21), "connack12": tlsRecord(23, 28), "noCertificate": tlsRecord(23, 25),
	"longest": tlsRecord(23, maxRefusal), "head": tlsRecord(23, 99)[:3], "tail": tlsRecord(23, 99)[3:] + tlsRecord(23, 21),

	"NATS": "CONNECT {}\r\n", "PING": "PING\r\n", "PONG": "PONG\r\n", "PUB": "PUB t 1\r\nx\r\n",
	"-ERR": "-ERR 'Authorization Violation'\r\n", "FULL": "-ERR 'maximum connections exceeded'\r\n",

	"STOMP": "CONNECT\n\n\x00", "SEND": "SEND\ndestination:t\n\nx\x00", "CONNECTED": "CONNECTED\n\n\x00",
	"ERROR": "\nERROR\nmessage:no\n\n\x00",

	"GET": upgradeRequest + "\r\n", "longGET": upgradeRequest + "Cookie: " + strings.Repeat("x", maxLogin) + "\r\n\r\n",
	"101": "HTTP/1.1 101 OK\r\nUpgrade: websocket\r\n\r\n", "403": "HTTP/1.1 403 Forbidden\r\n\r\n",
	"401":   "HTTP/1.1 401 Unauthorized\r\n\r\n",
	"Close": frame(closeFrame, "", false), "Ping": frame(pingFrame, "ERROR", false),
	"deflated": frame(binaryFrame|compressedFrame, "\x20\x02\x00\x05", false),

	"AMQP": "AMQP\x00\x00\x09\x01", "Tune": method(30, "\x00\x00\x00\x02\x00\x00\x00\x3c"), "OpenOk": method(41, "\x00"),
	"Close403": method(50, "\x01\x93\x00\x00\x00\x00\x00"), "Close320": method(50, "\x01\x40\x00\x00\x00\x00\x00"),
	"AMQP1": "AMQP\x03\x01\x00\x00", "sasl-ok": performative(1, 0x44, "\xc0\x03\x01\x50\x00"), "sasl-auth": performative(1, 0x44, "\xc0\x03\x01\x50\x01"),
	"open": performative(0, 0x10, "\x45"), "begin": performative(0, 0x11, "\x45"), "close": performative(0, 0x18, "\x45"),
}

// method returns a frame of the class Connection of AMQP 0-9-1.
func method(id byte, arguments string) string {
	return string([]byte{1, 0, 0, 0, 0, 0, byte(4 + len(arguments)), 0, 10, 0, id}) + arguments + "\xce"
}

// performative returns a frame of AMQP 1.0.
func performative(kind, code byte, list string) string {
	return string([]byte{0, 0, 0, byte(11 + len(list)), 2, kind, 0, 0, 0, 0x53, code}) + list
}

func tlsRecord(kind byte, length int) string {
	return string([]byte{kind, 3, 3, byte(length >> 8), byte(length)}) + strings.Repeat("\x00", length)
}

// messageOf returns the bytes of a step. The prefix "ws:" puts a message into a WebSocket frame.
func messageOf(step string) string {
	name, isFramed := strings.CutPrefix(step[2:], "ws:")
	if isFramed {
		return frame(binaryFrame, messages[name], step[0] == '>')
	}
	return messages[name]
}

// open stands for a dialogue without an outcome.
const open = ways.Used + 1

// play runs a script. "> NAME" is the client's message and "< NAME" the server's, "end" is the end of either, and a
// duration is a pause.
func play(t *testing.T, script string) (ways.Outcome, Evidence) {
	reports := make(chan ways.Outcome, 2)
	w := NewWatcher(func(o ways.Outcome) { reports <- o })
	layer := Wire
	for step := range strings.SplitSeq(script, ", ") {
		pause, err := time.ParseDuration(step)
		switch text := []byte(messageOf(step)); {
		case err == nil:
			time.Sleep(pause)
			synctest.Wait()
		case step == "decrypt":
			w.Decrypt()
			layer = Content
		case step == "> end":
			w.ClientEnded()
		case step == "< end":
			w.ServerEnded()
		case len(text) == 0:
			t.Fatalf("unknown step %q", step)
		case step[0] == '>':
			w.ClientSent(layer, text)
			w.ClientSent(1-layer, text)
		default:
			w.ServerSent(layer, text)
			w.ServerSent(1-layer, text)
		}
	}
	outcome := open
	if len(reports) > 0 {
		outcome = <-reports
	}
	w.ServerEnded()
	if isOpen := outcome == open; isOpen != (len(reports) == 1) {
		t.Errorf("%s: the watcher has not reported exactly once", script)
	}
	return outcome, w.Evidence()
}

// These are the beginnings of scripts.
const (
	ended = "> hello, < flight, > finished, decrypt, "
	tls13 = "> hello, < flight, > ccs, > finished, "
	java  = "> hello, < flight, > ccs, > javaFinished, "
	tls12 = "> hello, < flight, > hello, > ccs, > finished12, < flight, "
)

// checkOutcomes plays each script, and compares its outcome.
func checkOutcomes(t *testing.T, scripts map[string]ways.Outcome) {
	for script, want := range scripts {
		synctest.Test(t, func(t *testing.T) {
			if got, _ := play(t, script); got != want {
				t.Errorf("%s: the outcome is %d, want %d", script, got, want)
			}
		})
	}
}

func TestSenderThatDoesNotWaitFailsOnlyByARefusal(t *testing.T) {
	const sent = "> CONNECT, > PUBLISH, > DISCONNECT, > end, "
	checkOutcomes(t, map[string]ways.Outcome{
		sent + "< REFUSAL":                    ways.Denied,
		sent + "< REFUSAL5":                   ways.NoLogin,
		sent + "9.999s, < REFUSAL":            ways.Denied,
		ended + sent + "3s, > end, < REFUSAL": ways.Denied,
		ended + sent + "3s, > end, < CONNACK": ways.Used,
		sent + "< CONNACK":                    ways.Used,
		sent + "< end":                        ways.Used,
		sent + "10s":                          ways.Used,

		"< INFO, > NATS, > PUB, > end, < -ERR":      ways.Denied,
		"< INFO, > NATS, > PUB, > end, < INFO, 10s": ways.Used,
		"> STOMP, > SEND, > end, < ERROR":           ways.NoLogin,
		"> STOMP, > SEND, > end, < CONNECTED":       ways.Used,
		"> STOMP, < ERROR, > SEND":                  ways.NoLogin,
		"> POST, > end, < REFUSAL":                  ways.Used,
	})
}

func TestScripts(t *testing.T) {
	checkOutcomes(t, map[string]ways.Outcome{
		"> end":            ways.Unserved,
		"< INFO, > end":    ways.Unserved,
		"> CONNECT, < end": ways.Unserved,
		"> hello, > end":   ways.Unserved,

		"> CONNECT, < CONNACK, > PUBLISH":                               ways.Used,
		"> CONNECT, < CONNACK, 9.999s":                                  open,
		"> CONNECT, < CONNACK, 10s":                                     ways.Used,
		"> CONNECT, < CONNACK, > end":                                   ways.NoLogin,
		"> CONNECT, < CONNACK, < end":                                   ways.NoLogin,
		"> CONNECT, < REFUSAL, > DISCONNECT":                            ways.Denied,
		"> CONNECT, > PUBLISH, < REFUSAL5":                              ways.NoLogin,
		"> CONNECT, > PUBLISH, < CONNACK":                               ways.Used,
		"> CONNECT, > SUBSCRIBE, < CONNACK, > end":                      ways.NoLogin,
		"> CONNECT, > PUBLISH1, < CONNACK, > end":                       ways.NoLogin,
		"> CONNECT, > PUBLISH1, < CONNACK, 10s":                         ways.Used,
		ended + "> CONNECT, > PUBLISH, > SUBSCRIBE, > end":              ways.NoLogin,
		ended + "> CONNECT, > PUBLISH1, > DISCONNECT, > end, < CONNACK": ways.Used,
		"> POST, < REFUSAL":                                             ways.Used,
		"> POST, 1h, > end, < end":                                      ways.Used,
		ended + "> CONNECT, < end":                                      ways.NoLogin,
		ended + "> CONNECT, > end":                                      ways.NoLogin,
		ended + "> CONNECT, 1h":                                         open,
		ended + "1.999s, > end":                                         ways.Unused,
		ended + "2s, > end":                                             ways.NoLogin,
		ended + "> TOKEN, > end":                                        ways.NoLogin,
		ended + "> TOKEN, > x, > end, < end":                            ways.Used,
		ended + "> CONNECT, > PUBLISH, < end":                           ways.NoLogin,
		ended + "> CONNECT, > PUBLISH, > end, < CONNACK":                ways.Used,
		ended + "> CONNECT, > PUBLISH, 1.999s, > end, < CONNACK":        ways.Used,
		ended + "> CONNECT, > PUBLISH, 2s, > end":                       ways.NoLogin,

		"> hello, < flight, > alert, > end":        ways.NoHandshake,
		"> hello, < flight, > short, > end":        ways.NoHandshake,
		"> hello, < alert, < end":                  ways.NoHandshake,
		"> hello, < flight, > ccs, > hello, > end": ways.NoHandshake,
		"< INFO, " + tls13 + "> end":               ways.Unused,

		"< INFO, > NATS, > PING, < PONG, > PUB":   ways.Used,
		"< INFO, > NATS, > PING, < PONG, > end":   ways.NoLogin,
		"< INFO, > NATS, > PING, > end":           ways.NoLogin,
		"< INFO, > NATS, > PING, < INFO, < -ERR":  ways.Denied,
		"< INFO, > NATS, > PUB, < -ERR":           ways.Denied,
		"< INFO, > NATS, > PING, < FULL":          ways.NoLogin,
		"< INFO, < FULL":                          ways.NoLogin,
		"< INFO, > NATS, > PUB, > PING, < PONG":   ways.Used,
		"< INFO, > NATS, > PUB, 1h, > end, < end": ways.Used,
		ended + "< INFO, > end":                   ways.NoLogin,

		"> AMQP, < Tune, > x, < OpenOk, > x":       ways.Used,
		"> AMQP, < Tune, > x, > end":               ways.NoLogin,
		"> AMQP, < Tune, > x, < end":               ways.NoLogin,
		"> AMQP, < Tune, > x, < Close403":          ways.Denied,
		"> AMQP, < Tune, > x, < Close320":          ways.NoLogin,
		"> AMQP1, < AMQP1, > x, < sasl-auth":       ways.Denied,
		"> AMQP1, < sasl-ok, < open, > x, < close": ways.NoLogin,
		"> AMQP1, < sasl-ok, < open, < begin, > x": ways.Used,

		tls13 + "> header, < ticket, > data, < ticket, > long":                          ways.Used,
		tls13 + "> header, < ticket, > data, < ticket, > data, > closeOK, > data":       ways.Used,
		tls13 + "> header, < ticket, > data, < ticket, > closeOK, > short, > end":       ways.Unclear,
		tls12 + "> header12, < ticket, > long, < ticket, > closeOK12, > alert12, > end": ways.Unclear,
		tls13 + "> header, > end": ways.NoLogin,

		java + "> long, < ticket, 4s, > javaAlert, > javaAlert, > end":                        ways.NoLogin,
		java + "> long, < data, > long, > javaAlert":                                          ways.Used,
		java + "> javaHeader, < ticket, > block, < ticket, > javaCloseOK, > javaAlert, > end": ways.Unclear,
		"> hello, < flight, > block, > block, < ticket, 4s, > block, > block, > end":          ways.NoLogin,

		tls13 + "> data, < data, decrypt, > CONNECT, 1h":           open,
		tls13 + "> data, < data, > long":                           ways.Used,
		tls13 + "> data, < data, > finished":                       open,
		tls13 + "> data, < data, > ack, > short":                   ways.Used,
		tls13 + "> data, < data, > DISCONNECT5, > short, > end":    ways.Unclear,
		tls12 + "> data, < data, > long":                           ways.Used,
		tls12 + "> data, < data, > DISCONNECT12, > alert12, > end": ways.Unclear,
		tls13 + "> data, < ticket, < data, < end":                  ways.Denied,
		tls13 + "> data, < ticket, < short, < end":                 ways.NoLogin,
		tls13 + "> data, < data, 2s, < end":                        ways.NoLogin,
		tls13 + "> data, 1.999s, > end":                            ways.Unclear,
		tls12 + "> data, < end":                                    ways.NoLogin,
		tls13 + "> data, 2s, > end":                                ways.NoLogin,
		tls13 + "> data, < data, > short, > end":                   ways.Unclear,
		tls13 + "> data, < data, > short, > short":                 open,
		tls13 + "> data, > data, < data, > end":                    ways.Unclear,
		tls13 + "> data, < data, 60s, > end":                       ways.NoLogin,
		tls13 + "> data, < data, 119s":                             open,
		tls13 + "> data, < data, 120s":                             ways.Used,
	})
}

// A tappedConn records what is written to it.
type tappedConn struct {
	net.Conn
	written []byte
}

func (c *tappedConn) Write(b []byte) (int, error) {
	c.written = append(c.written, b...)
	return c.Conn.Write(b)
}

func kindsOf(chunks ...[]byte) (kinds []recordKind) {
	var s recordScanner
	for _, b := range chunks {
		for r := range s.scan(b) {
			kinds = append(kinds, r.kind)
		}
	}
	return kinds
}

func TestRecordsOfARealClient(t *testing.T) {
	certificate := certtest.NewCA(t, "CA").Issue(t, certtest.Leaf{})
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		near, far := net.Pipe()
		go func() {
			_, _ = io.Copy(io.Discard, tls.Server(far, &tls.Config{Certificates: []tls.Certificate{certificate}}))
		}()
		tap := &tappedConn{Conn: near}
		client := tls.Client(tap, &tls.Config{InsecureSkipVerify: true, MaxVersion: version})
		if _, err := client.Write([]byte(messages["CONNECT"])); err != nil {
			t.Fatal(err)
		}
		client.Close()
		got := slices.DeleteFunc(kindsOf(tap.written), func(k recordKind) bool { return k == recordOther })
		if want := []recordKind{recordFinished, recordMessage, recordNotice}; !slices.Equal(got, want) {
			t.Errorf("version %x: the records are %v, want %v", version, got, want)
		}
	}
}

// The records do not depend on how the bytes are split.
func FuzzRecordScanner(f *testing.F) {
	text := messages["hello"] + messages["ccs"] + tlsRecord(23, 0) + messages["finished"] + messages["data"]
	for _, cut := range []uint16{1, 5, 205, 207, 216} {
		f.Add([]byte(text), cut)
	}
	f.Fuzz(func(t *testing.T, b []byte, cut uint16) {
		at := min(int(cut), len(b))
		if whole, split := kindsOf(b), kindsOf(b[:at], b[at:]); !slices.Equal(whole, split) {
			t.Errorf("the records are %v, and %v if split at %d", whole, split, at)
		}
	})
}

// Only MQTT can await the broker, and nothing after a DISCONNECT counts.
func FuzzAwaitsBroker(f *testing.F) {
	f.Add([]byte(messages["CONNECT"] + messages["PUBLISH"] + messages["SUBSCRIBE"]))
	f.Fuzz(func(t *testing.T, b []byte) {
		visit := messages["CONNECT"] + messages["PUBLISH1"] + messages["DISCONNECT"]
		if awaitsBroker(append([]byte(visit), b...)) || awaitsBroker(b) && b[0]>>4 != 1 {
			t.Errorf("%q is taken for a client that means to stay", b)
		}
	})
}
