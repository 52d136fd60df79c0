package splitmodel

import (
	"slices"
	"testing"

	"sheaf/engine/split/beat"
	"sheaf/engine/split/hold"
)

const (
	amqpBeat   = "\x08\x00\x00\x00\x00\x00\x00\xce"
	amqp10Beat = "\x00\x00\x00\x08\x02\x00\x00\x00"
	// These are frames of a client, whose masking key is 1 2 3 4.
	framedMQTTPing = "\x82\x82\x01\x02\x03\x04\xc1\x02"
	framedNewline  = "\x81\x81\x01\x02\x03\x04\x0b"
	webSocketPing  = "\x89\x80\x01\x02\x03\x04"
)

// These are the positions in logins, and none stands for no login.
const (
	none = iota - 1
	forAMQP
	forAMQP10
	forSTOMP
	forNATS
	forFramedAMQP
	forFramedAMQP10
	forFramedSTOMP
	forFramedMQTT
	forWebSocket
)

func TestGuessLogin(t *testing.T) {
	for _, c := range []struct {
		from            End
		parser, payload string
		want            int
	}{
		{Site, "amqp", amqpBeat, forAMQP},
		{Hub, "amqp", amqp10Beat, forAMQP10},
		{Site, "", "\n", forSTOMP},
		{Site, "stomp", "SEND\ndestination:/a\n\nb\x00", forSTOMP},
		{Hub, "nats", "PONG\r\n", forNATS},
		{Hub, "", "\x82\x08" + amqpBeat, forFramedAMQP},
		{Hub, "websocket", "\x82\x08" + amqp10Beat, forFramedAMQP10},
		{Site, "mqtt-ws", framedNewline, forFramedSTOMP},
		{Site, "mqtt-ws", framedMQTTPing, forFramedMQTT},
		{Site, "mqtt-ws", webSocketPing, forWebSocket},
		{Hub, "", "\xc1\x02\xe2\x02", forWebSocket}, // This is compressed.
		{Hub, "", "\x81\x07{\"a\":1}", forWebSocket},

		{Site, "amqp", amqpBeat[:7], none},
		{Site, "stomp", "SEND\ndestination:/a\n\nb", none},
		{Site, "stomp", "the rest of a body\x00", none},
		{Hub, "redis", "+OK\r\n", none},
		{Hub, "", framedMQTTPing, none}, // A server does not mask.
		{Site, "", "\x00\x00\x00\x02\x00\x12", none},
		{Site, "", "\x17\x03\x03\x00\x01a", none},
	} {
		if got := slices.Index(logins, guessLogin(c.from, c.parser, []byte(c.payload))); got != c.want {
			t.Errorf("the login for %q from end %d: got number %d, want %d", c.payload, c.from, got, c.want)
		}
	}
}

// A login that the gateways cannot read to its end would leave every message a request.
func TestGatewaysUnderstandTheLogins(t *testing.T) {
	for i, l := range logins {
		for from, sent := range l.sent {
			if !beat.Continues(End(from) == Site, nil, sent) {
				t.Errorf("login %d: package beat cannot follow %q", i, sent)
			}
		}
		var h hold.Handshake
		h.Sent(l.sent[Site])
		h.Received(l.sent[Hub])
		if want := i != forNATS && i != forWebSocket; h.IsRead() != want {
			t.Errorf("login %d: got that its handshake is read: %v, want %v", i, h.IsRead(), want)
		}
	}
}

func TestSearchFindsTheProtocolInsideWebSocket(t *testing.T) {
	s := loginSearch{left: maxGuesses}
	var got []int
	for _, payload := range []string{webSocketPing, webSocketPing, "\n", framedMQTTPing, framedNewline} {
		got = append(got, slices.Index(logins, s.next(Site, "", []byte(payload))))
	}
	if want := []int{forWebSocket, none, none, forFramedMQTT, none}; !slices.Equal(got, want) {
		t.Errorf("the logins: got %v, want %v", got, want)
	}
}

func TestSearchIsBounded(t *testing.T) {
	for misses, want := range map[int]int{maxGuesses - 1: forAMQP, maxGuesses: none} {
		s := loginSearch{left: maxGuesses}
		for range misses {
			s.next(Site, "", []byte("unknown"))
		}
		if got := slices.Index(logins, s.next(Site, "", []byte(amqpBeat))); got != want {
			t.Errorf("after %d misses: got login %d, want %d", misses, got, want)
		}
	}
}

func FuzzGuessLogin(f *testing.F) {
	for _, seed := range []string{amqpBeat, amqp10Beat, framedMQTTPing, framedNewline, webSocketPing, "PING\r\n"} {
		f.Add(true, []byte(seed))
	}
	f.Fuzz(func(t *testing.T, isClient bool, payload []byte) {
		from := Hub
		if isClient {
			from = Site
		}
		l := guessLogin(from, "", payload)
		if l != nil && !beat.Continues(isClient, nil, slices.Concat(l.sent[from], payload)) {
			t.Errorf("%q fits a login, but cannot be followed after it", payload)
		}
	})
}
