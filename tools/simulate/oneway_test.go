//go:build linux

package simulate

import (
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"sheaf/engine/config"
)

// A repeatedMessage is a client's login, and one message that it keeps sending. The broker may answer each.
type repeatedMessage struct {
	port                uint16
	login, welcome      string
	message, answer     string
	every, answersAfter time.Duration
}

// timeWrite writes text to one end of a connection, and returns how long the other end has waited for it.
func timeWrite(w *world, from, to net.Conn, text string) time.Duration {
	began := w.now()
	from.Write([]byte(text))
	_, err := io.ReadFull(to, make([]byte, len(text)))
	must(err)
	return w.now() - began
}

// run sends a burst and then regular messages. It returns the link's packets for each of those, and the longest time
// that a message or its answer has taken when its first packet was lost.
func (c repeatedMessage) run(w *world) (packets float64, slowest time.Duration) {
	const settling, counted, lost = 10, 30, 4
	server := netip.AddrPortFrom(lanAddr(1, 0, false), c.port)
	device, host := newLAN(w.sites[0]).boot(lanAddr(0, 0, false)), newLAN(w.sites[1]).boot(server.Addr())
	defer device.powerOff()
	defer host.powerOff()
	listener := host.listen(server.Port(), func(io.Closer) {})
	time.Sleep(firstSession)

	client := device.dialUntilAccepted(server, sec)
	broker, err := listener.AcceptTCP()
	must(err)
	defer time.Sleep(aftermath)
	defer broker.Close()
	defer client.Close()
	timeWrite(w, client, broker, c.login)
	timeWrite(w, broker, client, c.welcome)

	// exchange calls before ahead of the message and of its answer, with the number of the site that sends.
	exchange := func(period time.Duration, before func(site int)) (longest time.Duration) {
		defer w.sleepUntil(w.now() + period)
		before(0)
		longest = timeWrite(w, client, broker, c.message)
		if c.answer != "" {
			time.Sleep(c.answersAfter)
			before(1)
			longest = max(longest, timeWrite(w, broker, client, c.answer))
		}
		return longest
	}
	for range 6 {
		exchange(300*ms, func(int) {})
	}
	for range settling {
		exchange(c.every, func(int) {})
	}

	count := 0
	w.dropFor(counted*c.every, func(*transit) bool {
		count++
		return false
	})
	for range counted {
		exchange(c.every, func(int) {})
	}
	packets = float64(read(w, &count)) / counted

	loseNext := func(site int) {
		isLost := false
		w.dropFor(sec, func(t *transit) bool {
			loses := t.from.site.number == site && !isLost
			isLost = isLost || loses
			return loses
		})
	}
	for range lost {
		slowest = max(slowest, exchange(c.every, loseNext))
		exchange(c.every, func(int) {})
	}
	return packets, slowest
}

// The hosts never send while they wait, so only a probe or a request for an acknowledgement can reveal a loss.
func TestOnlyAnsweredMessagesAskForAcknowledgements(t *testing.T) {
	skipIfShort(t)
	const (
		amqpLogin = "AMQP\x00\x00\x09\x01\x01\x00\x00\x00\x00\x00\x0c\x00\x0a\x00\x1f\x07\xff\x00\x02\x00\x00\x00\x00\xce"
		openOK    = "\x01\x00\x00\x00\x00\x00\x05\x00\x0a\x00\x29\x00\xce"
		confirms  = "\x01\x00\x01\x00\x00\x00\x05\x00\x55\x00\x0a\x01\xce"
		publish   = "\x01\x00\x01\x00\x00\x00\x0a\x00\x3c\x00\x28\x00\x00\x00\x01k\x00\xce" +
			"\x02\x00\x01\x00\x00\x00\x0e\x00\x3c\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\xce\x03\x00\x01\x00\x00\x00\x02hi\xce"
		ack       = "\x01\x00\x01\x00\x00\x00\x0d\x00\x3c\x00\x50\x00\x00\x00\x00\x00\x00\x00\x01\x00\xce"
		connect   = "CONNECT\n\n\x00"
		connected = "CONNECTED\n\n\x00"
		send      = "SEND\ndestination:a\n\nhi\x00"
		call      = "SEND\ndestination:a\nreply-to:b\n\nhi\x00"
		answer    = "MESSAGE\ndestination:b\n\nhi\x00"
		quick     = 1500 * ms
	)
	s := newSimulator(t)
	for name, test := range map[string]struct {
		repeatedMessage
		packets float64
		repair  time.Duration
	}{
		"AMQP":               {repeatedMessage{5672, amqpLogin, openOK, publish, "", 2 * sec, 0}, 1.2, 10*sec + quick},
		"AMQP with confirms": {repeatedMessage{5672, amqpLogin + confirms, openOK, publish, ack, 2 * sec, 0}, 2.2, quick},
		"STOMP":              {repeatedMessage{61613, connect, connected, send, "", 2 * sec, 0}, 1.2, 10*sec + quick},
		"a slow answer":      {repeatedMessage{61613, connect, connected, call, answer, 5 * sec, 2 * sec}, 4.2, quick},
		"lone messages":      {repeatedMessage{61613, connect, connected, send, "", 15 * sec, 0}, 2.2, quick},
		"a short keepalive": {
			repeatedMessage{61613, "CONNECT\nheart-beat:10000,0\n\n\x00", "CONNECTED\nheart-beat:0,10000\n\n\x00", send, "", sec, 0}, 1.2, 4*sec + quick,
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := scripted(0, newLink(100*ms, 1e6))
			p.ownBroker, p.split, p.carriers, p.profile = true, new(config.Split), []string{"quic"}, config.ProfileMetered
			p.script = func(w *world) {
				packets, slowest := test.run(w)
				t.Logf("%.2f packets for each message, and %v to repair a loss", packets, slowest)
				if slowest < 200*ms {
					t.Errorf("the slowest message took %v, so none was lost", slowest)
				}
				atMost(t, "packets", packets, test.packets)
				atMost(t, "seconds", slowest.Seconds(), test.repair.Seconds())
			}
			s.check(t, p)
		})
	}
}
