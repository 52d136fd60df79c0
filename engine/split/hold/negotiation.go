package hold

import (
	"bytes"
	"cmp"
	"errors"
	"strconv"
	"strings"
	"time"

	"sheaf/parsers"
	"sheaf/parsers/amqp"
	"sheaf/parsers/amqp10"
	"sheaf/parsers/mqtt"
	"sheaf/parsers/stomp"
	"sheaf/parsers/websocket"
)

// errUnknownProtocol means that a connection has none of the protocols here.
var errUnknownProtocol = errors.New("unknown protocol")

// protocols lists the clients' first bytes, on TCP or inside WebSocket. The first match applies.
var protocols = []struct {
	prefix []byte
	parse  func(client, server []byte) (silenceLimits, error)
}{
	{[]byte("AMQP\x00\x01"), parseAMQP10},
	{[]byte("AMQP\x03\x01"), parseAMQP10}, // SASL comes first.
	{[]byte("AMQP"), parseAMQP},
	{[]byte("CONNECT"), parseSTOMP},
	{[]byte("STOMP"), parseSTOMP},
}

// parseHandshake returns the limits that the hosts' first bytes set. The error is [parsers.ErrCut] if it needs more bytes.
func parseHandshake(client, server []byte) (silenceLimits, error) {
	upgrade := []byte("GET ")
	switch {
	case bytes.HasPrefix(client, upgrade):
		return parseWebSocket(client, server)
	case bytes.HasPrefix(upgrade, client):
		return silenceLimits{}, parsers.ErrCut
	}
	return parseProtocol(client, server)
}

// parseWebSocket reads the handshake of the protocol inside WebSocket.
func parseWebSocket(clientFrames, serverFrames []byte) (silenceLimits, error) {
	const mqttConnect = 0x10
	client, clientErr := unmask(clientFrames)
	server, serverErr := unmask(serverFrames)
	parseInner := parseProtocol
	if len(client) > 0 && client[0] == mqttConnect {
		parseInner = parseMQTT
	}

	both, err := parseInner(client, server)
	mayContinue := errors.Is(clientErr, parsers.ErrCut) && errors.Is(serverErr, parsers.ErrCut)
	if errors.Is(err, parsers.ErrCut) && !mayContinue {
		return silenceLimits{}, errUnknownProtocol
	}
	return both, err
}

func parseProtocol(client, server []byte) (silenceLimits, error) {
	for _, p := range protocols {
		if bytes.HasPrefix(client, p.prefix) {
			return p.parse(client, server)
		}
		if bytes.HasPrefix(p.prefix, client) {
			return silenceLimits{}, parsers.ErrCut
		}
	}
	return silenceLimits{}, errUnknownProtocol
}

// parseMQTT reads the keepalive of MQTT. The broker may replace the client's value, and waits for half as long
// again (MQTT 5.0 sections 3.1.2.10 and 3.2.2.3.14).
func parseMQTT(client, server []byte) (silenceLimits, error) {
	const propertyServerKeepAlive = 0x13
	var (
		keepalive time.Duration
		version   uint8
	)
	for _, b := range [][]byte{client, server} {
		m, packet, err := firstMQTTPacket(b, version)
		if err != nil {
			return silenceLimits{}, err
		}
		version = m.Version
		for _, f := range m.Fields {
			if f.Kind == mqtt.FieldKeepAlive ||
				(f.Kind == mqtt.FieldProperty && f.Property == propertyServerKeepAlive) {
				keepalive = duration(f.Bytes(packet), time.Second)
			}
		}
	}
	return silenceLimits{client: SilenceLimit{Interval: keepalive, Timeout: keepalive * 3 / 2}}, nil
}

// firstMQTTPacket returns the first packet in b that is not an AUTH, and the bytes from its start.
func firstMQTTPacket(b []byte, version uint8) (mqtt.Message, []byte, error) {
	for {
		m, n, err := mqtt.Parse(b, version)
		if err != nil || m.Name != mqtt.AUTH {
			return m, b, err
		}
		b = b[n:]
	}
}

// unmask joins the payloads of a WebSocket's data frames. The error says why no further frame could be read.
func unmask(frames []byte) (payload []byte, err error) {
	for {
		m, n, err := websocket.Parse(frames)
		if err != nil {
			return payload, err
		}
		if m.Name != websocket.Ping && m.Name != websocket.Pong {
			payload = m.AppendPayload(payload, frames)
		}
		frames = frames[n:]
	}
}

// parseAMQP reads the heartbeat period of AMQP 0-9-1, which the client decides. Hosts usually send two heartbeats in
// a period. The specification and RabbitMQ tolerate two periods of silence, but pika and other clients only about one.
func parseAMQP(client, _ []byte) (silenceLimits, error) {
	for {
		frame, n, err := amqp.Parse(client)
		if err != nil {
			return silenceLimits{}, err
		}
		if frame.Name == amqp.ConnectionTuneOK {
			field, _ := frame.Field("heartbeat")
			period := duration(field.Bytes(client), time.Second)
			return silenceLimits{client: SilenceLimit{Interval: period / 2, Timeout: period * 3 / 2}, server: strict(period)}, nil
		}
		client = client[n:]
	}
}

// parseAMQP10 reads the idle timeout that each host of AMQP 1.0 sets for the other (section 2.4.5). A host should
// announce only half of its real timeout, but many announce all of it.
func parseAMQP10(client, server []byte) (silenceLimits, error) {
	forServer, clientErr := idleTimeout(client)
	forClient, serverErr := idleTimeout(server)
	return silenceLimits{client: strict(forClient), server: strict(forServer)}, cmp.Or(clientErr, serverErr)
}

func idleTimeout(b []byte) (time.Duration, error) {
	for {
		frame, n, err := amqp10.Parse(b)
		if err != nil {
			return 0, err
		}
		if frame.Name == amqp10.Open {
			field, _ := frame.Field("idle-time-out") // A missing field has no bytes, which gives 0.
			return duration(field.Bytes(b), time.Millisecond), nil
		}
		b = b[n:]
	}
}

// parseSTOMP reads the heart-beat headers (STOMP 1.2, "Heart-beating"). ActiveMQ adds no margin to their intervals.
func parseSTOMP(client, server []byte) (silenceLimits, error) {
	clientSends, clientWants, clientErr := heartBeat(client)
	serverSends, serverWants, serverErr := heartBeat(server)
	agree := func(sends, wants time.Duration) SilenceLimit {
		if sends == 0 || wants == 0 {
			return SilenceLimit{}
		}
		return strict(max(sends, wants))
	}
	return silenceLimits{client: agree(clientSends, serverWants), server: agree(serverSends, clientWants)},
		cmp.Or(clientErr, serverErr)
}

// heartBeat returns the intervals at which a STOMP host can send heart-beats, and wants to get them.
func heartBeat(b []byte) (sends, wants time.Duration, err error) {
	m, _, err := stomp.Parse(b)
	if err != nil {
		return 0, 0, err
	}
	milliseconds := func(text string) time.Duration {
		n, _ := strconv.ParseUint(strings.TrimSpace(text), 10, 32) // A missing number gives 0, which means none.
		return time.Duration(n) * time.Millisecond
	}
	field, _ := m.Header(b, "heart-beat")
	first, second, _ := strings.Cut(string(field.Bytes(b)), ",")
	return milliseconds(first), milliseconds(second), nil
}

// strict returns the limit of a host that gets no margin beyond the negotiated period.
func strict(period time.Duration) SilenceLimit {
	return SilenceLimit{Interval: period / 2, Timeout: period}
}

// duration reads a number of up to 32 bits in network byte order.
func duration(b []byte, unit time.Duration) time.Duration {
	var n uint32
	for _, digit := range b {
		n = n<<8 | uint32(digit)
	}
	return time.Duration(n) * unit
}
