package bridge

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/base/mqttpacket"
	"sheaf/internal/store/bridgerecord"
)

const (
	// connect5 is the body of the CONNECT of mosquitto 2.0, without a will and an account.
	connect5   = "\x00\x04MQTT\x05\x00\x00\x1e\x03\x21\x00\x14\x00\x02id"
	connect21  = "\x00\x04MQTT\x05\x00\x00\x1e\x06\x21\x00\x14\x22\x00\x0a\x00\x02id"
	connect311 = "\x00\x04MQTT\x84\x00\x00\x1e\x00\x02id"
	// strictConnack permits two messages in flight, 100 bytes in each, and ten topic aliases.
	strictConnack = "\x20\x0e\x01\x00\x0b\x21\x00\x02\x27\x00\x00\x00\x64\x22\x00\x0a"
)

// A broker is the far end of a side. It records what it receives.
type broker struct {
	*testing.T
	conn net.Conn
	mu   sync.Mutex
	got  bytes.Buffer
}

func newBroker(t *testing.T) (*broker, *side) {
	near, far := net.Pipe()
	b := &broker{T: t, conn: far}
	go io.Copy(b, far)
	t.Cleanup(func() { far.Close() })
	return b, newSide(near)
}

func (b *broker) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.got.Write(p)
}

func (b *broker) send(packets ...string) {
	go io.WriteString(b.conn, strings.Join(packets, ""))
	synctest.Wait()
}

func (b *broker) want(packets ...string) {
	b.Helper()
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	if got, want := string(b.got.Next(b.got.Len())), strings.Join(packets, ""); got != want {
		b.Errorf("got %.100q, want %.100q", got, want)
	}
}

func startRelay(t *testing.T, connect string, limits bridgerecord.Relay) (site, centre *broker, r *relay) {
	r = &relay{limits: limits, counters: new(counters)}
	site, r.site = newBroker(t)
	centre, r.centre = newBroker(t)
	c, err := mqttpacket.ParseConnect([]byte(connect))
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		if isAccepted, _ := r.login(c); isAccepted {
			r.run(t.Context())
		}
	}()
	return site, centre, r
}

// startStrict returns a relay for mosquitto 2.1, whose central broker has sent strictConnack.
func startStrict(t *testing.T, limits bridgerecord.Relay) (site, centre *broker, r *relay) {
	site, centre, r = startRelay(t, connect21, limits)
	centre.want("\x10\x17\x00\x04MQTT\x05\x00\x00\x1e\x08\x21\x00\x14\x11\xff\xff\xff\xff\x00\x02id")
	centre.send(strictConnack)
	site.want("\x20\x06\x01\x00\x03\x21\x00\x02")
	return site, centre, r
}

// message returns a PUBLISH at QoS 1 with a body of the given length.
func message(id byte, length int) string {
	body := append([]byte{0, 1, 't', 0, id}, make([]byte, length-5)...)
	return string(mqttpacket.Append(nil, mqttpacket.PUBLISH, 2, body...))
}

func ack(id byte, code ...byte) string {
	return string(mqttpacket.Append(nil, mqttpacket.PUBACK, 0, append([]byte{0, id}, code...)...))
}

func TestRelayLogin(t *testing.T) {
	const start = "\x00\x04MQTT\x05"
	for name, c := range map[string]struct{ connect, passed, answer string }{
		"MQTT 3.1.1":       {connect311, connect311, "\x20\x02\x01\x00"},
		"clean session":    {start + "\x02\x00\x1e\x00\x00\x00", start + "\x02\x00\x1e\x00\x00\x00", "\x20\x03\x00\x87\x00"},
		"own expiry":       {start + "\x00\x00\x1e\x05\x11\x00\x00\x00\x09\x00\x00", start + "\x00\x00\x1e\x05\x11\x00\x00\x00\x09\x00\x00", "\x20\x02\x00\x01"},
		"no limit, and 10": {start + "\x02\x00\x1e\x06\x21\x00\x00\x22\x00\x0a\x00\x00", start + "\x02\x00\x1e\x00\x00\x00", "\x20\x03\x00\x00\x00"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				site, centre, _ := startRelay(t, c.connect, bridgerecord.Relay{})
				centre.want(string(mqttpacket.Append(nil, mqttpacket.CONNECT, 0, []byte(c.passed)...)))
				centre.send(c.answer)
				site.want(c.answer)
			})
		})
	}
}

func TestRelayLimitsMessagesInFlight(t *testing.T) {
	for own, window := range map[uint16]byte{0: 2, 1: 1, 3: 2} {
		synctest.Test(t, func(t *testing.T) {
			site, centre, _ := startStrict(t, bridgerecord.Relay{MaxInflight: own})
			const ping, pong = "\xc0\x00", "\xd0\x00"
			all := []string{message(1, 9), message(2, 9), message(3, 9), message(4, 9), ping}
			site.send(all...)
			centre.want(all[:window]...)
			time.Sleep(reassureInterval - 1)
			centre.send(ack(1))
			site.want(ack(1))
			centre.want(all[window])
			time.Sleep(time.Nanosecond)
			centre.send(ack(2))
			site.want(pong, ack(2))
			centre.send(ack(3))
			centre.want(all[window+1:]...)
		})
	}
}

func TestRelayDropsWhatWouldBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site, centre, r := startStrict(t, bridgerecord.Relay{MaxCommand: 10_000})
		site.send(message(1, 99), message(2, 99), message(3, 99), message(4, 98))
		site.want(ack(1, codeImplementation), ack(2, codeImplementation), ack(3, codeImplementation))
		centre.want(message(4, 98))

		centre.send(message(1, 9998), message(2, 9997))
		centre.want(ack(1, codeImplementation))
		site.want(message(2, 9997))
		site.send(ack(2, codeTooLarge))
		centre.want(ack(2, codeImplementation))
		if n := r.counters.dropped.Load(); n != 5 {
			t.Errorf("%d messages count as dropped", n)
		}
	})
}

// In MQTT 3.1.1, the answer to a dropped command would say that it has arrived.
func TestRelayConfirmsNoCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site, centre, _ := startRelay(t, connect311, bridgerecord.Relay{MaxCommand: 100})
		const connack = "\x20\x02\x00\x00"
		centre.send(connack, message(1, 200))
		site.want(connack, message(1, 200))
	})
}

func TestRelayPromptsOnlyWhileNothingIsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site, centre, r := startRelay(t, connect5, bridgerecord.Relay{})
		const connack, pubcomp = "\x20\x03\x00\x00\x00", "\x70\x02\x00\x07"
		centre.send(connack)
		site.send(message(7, 9))
		time.Sleep(time.Minute)
		site.want(connack)
		centre.send(ack(7))
		time.Sleep(time.Minute)
		site.want(ack(7), strings.Repeat(pubcomp, longestQueue/siteInflight))
		for owed, sent := range map[int32]int{1: 1, longestQueue: longestQueue, longestQueue + 1: longestQueue} {
			r.prompter.owe(owed)
			time.Sleep(time.Hour)
			site.want(strings.Repeat(pubcomp, sent))
		}
	})
}

func TestRelayWithholdsTheStatesAckFromRelease21(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site, centre, _ := startRelay(t, strings.Replace(connect21, "\x05\x00", "\x05\x2c", 1), bridgerecord.Relay{})
		const connack = "\x20\x03\x00\x00\x00"
		centre.send(connack)
		site.send(message(7, 9), message(8, 9))
		centre.send(ack(7), ack(8))
		site.want(connack, ack(8))
	})
}

func TestRelayEndsWithEitherBroker(t *testing.T) {
	for i := range 2 {
		synctest.Test(t, func(t *testing.T) {
			site, centre, _ := startStrict(t, bridgerecord.Relay{})
			both := []*broker{site, centre}
			both[i].send("\xe0\x00")
			both[i].conn.Close()
			both[1-i].want("\xe0\x00")
			if _, err := both[1-i].conn.Write([]byte{0}); err == nil {
				t.Error("the other connection is open")
			}
		})
	}
}

func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site, side := newBroker(t)
		var due []bool
		go watch(side, []string{"c/#"}, func(isDue bool) { due = append(due, isDue) })
		const retained, atQoS0, command = "\x33\x05\x00\x01t\x00\x02", "\x30\x03\x00\x01t", "\x32\x05\x00\x01c\x00\x03"
		site.send(message(1, 9000), retained, atQoS0, command, "\xc0\x00")
		time.Sleep(replayTime)
		site.send(retained)
		site.want("\x20\x02\x00\x00", ack(1), ack(2), ack(3), "\xd0\x00", ack(2))
		if got := fmt.Sprint(due); got != "[true false false false false true]" {
			t.Errorf("got %s", got)
		}
	})
}

// No bytes of either broker may crash the gateway, or keep a goroutine after the connections have ended.
func FuzzRelay(f *testing.F) {
	f.Add(message(1, 9)+message(2, 200)+ack(1, codeTooLarge), strictConnack+message(1, 60)+ack(1))
	f.Fuzz(func(t *testing.T, fromSite, fromCentre string) {
		synctest.Test(t, func(t *testing.T) {
			site, centre, _ := startRelay(t, connect5, bridgerecord.Relay{MaxCommand: 50})
			centre.send(fromCentre)
			site.send(fromSite)
			watched, side := newBroker(t)
			go watch(side, nil, func(bool) {})
			watched.send(fromSite)
		})
	})
}
