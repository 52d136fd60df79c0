//go:build linux

package simulate

import (
	"slices"
	"time"
)

// This file has the timers and timeouts of real clients and brokers. A library that samples its connection gives up
// after a silence that depends on the phase of its timer. Its model gives up after the shortest of those silences.

// A beatLayer is a protocol, or the WebSocket around it.
type beatLayer int

const (
	protocolLayer beatLayer = iota
	webSocketLayer
	beatLayers
)

// A timerReset says what postpones a host's next beat, apart from its previous one.
type timerReset int

const (
	byNothing timerReset = iota
	byWrite              // The host has sent something.
	byRequest            // The host has read something other than an answer.
	byBoth               // The host has both sent and read something.
)

// A beatTimer says when a host sends the beats of one layer.
type beatTimer struct {
	every time.Duration // every is zero if the host sends none.
	reset timerReset
	// tick, if it is set, is the period at which the host checks whether a beat is due.
	tick time.Duration
	// answerWithin is how long the host waits for the answer to a ping.
	answerWithin time.Duration
	hasPayload   bool // hasPayload gives each WebSocket ping a payload of its own.
}

// hostTimers are the timers of one end of a connection.
type hostTimers struct {
	beats [beatLayers]beatTimer
	// silenceLimit is how long the host waits for the protocol's next byte, or zero for ever.
	silenceLimit time.Duration
}

// A library is a client and its broker.
type library struct {
	name     string
	protocol *beatProtocol
	interval time.Duration // interval is the default time between the beats.
	timers   func(interval time.Duration) [2]hostTimers
}

func libraryNamed(name string) *library {
	all := slices.Concat(libraries, mqttLibraries)
	return all[slices.IndexFunc(all, func(l *library) bool { return l.name == name })]
}

func heartbeats(t beatTimer, silenceLimit time.Duration) hostTimers {
	return hostTimers{beats: [beatLayers]beatTimer{protocolLayer: t}, silenceLimit: silenceLimit}
}

func webSocketPings(t beatTimer) hostTimers {
	return hostTimers{beats: [beatLayers]beatTimer{webSocketLayer: t}}
}

// rabbitMQ skips a heartbeat if it has sent anything since its last tick.
func rabbitMQ(d, silenceLimit time.Duration) hostTimers {
	return heartbeats(beatTimer{every: d, reset: byWrite, tick: d}, silenceLimit)
}

// activeMQ allows a STOMP client no margin beyond the jitter of a timer. It is itself silent for up to two intervals.
func activeMQ(d time.Duration) hostTimers {
	return heartbeats(beatTimer{every: d, reset: byWrite, tick: d}, d+100*ms)
}

// These are the ports of WebSocket at mosquitto and RabbitMQ.
const mosquittoWebSocketPort, webMQTTPort, webSTOMPPort = 9001, 15675, 15674

var libraries = []*library{
	{"amqp091-go", amqpProtocol, 5 * sec, func(d time.Duration) [2]hostTimers {
		return [2]hostTimers{heartbeats(beatTimer{every: d - min(sec, d/2), reset: byWrite, tick: d}, 3*d), rabbitMQ(d, 4*d)}
	}},
	{"pika", amqpProtocol, 30 * sec, func(d time.Duration) [2]hostTimers {
		return [2]hostTimers{heartbeats(beatTimer{every: d}, 2*d+5*sec), rabbitMQ(d, 4*d)}
	}},
	{"rhea", amqp10Protocol, 30 * sec, func(d time.Duration) [2]hostTimers {
		return [2]hostTimers{heartbeats(beatTimer{every: d, reset: byWrite}, 0), {silenceLimit: 2 * d}}
	}},
	{"rhea-activemq", amqp10Protocol, 15 * sec, func(d time.Duration) [2]hostTimers {
		both := heartbeats(beatTimer{every: d, reset: byWrite}, 2*d)
		return [2]hostTimers{both, both}
	}},
	{"go-stomp", stompProtocol, minute, func(d time.Duration) [2]hostTimers {
		const margin = 5 * sec
		return [2]hostTimers{heartbeats(beatTimer{every: d - onlyIf(d > margin, margin), reset: byWrite}, d+margin), rabbitMQ(d/2, 2*d)}
	}},
	{"stomp-activemq", stompProtocol, 10 * sec, func(d time.Duration) [2]hostTimers {
		return [2]hostTimers{heartbeats(beatTimer{every: d, reset: byWrite}, 2*d+sec), activeMQ(d)}
	}},
	{"stomp.js", stompProtocol.inWebSocket(webSTOMPPort, opText), 10 * sec, func(d time.Duration) [2]hostTimers {
		return [2]hostTimers{heartbeats(beatTimer{every: d}, 2*d), rabbitMQ(d/2, 2*d)}
	}},
	{"paho-websocket", mqttProtocol.inWebSocket(mosquittoWebSocketPort, opBinary), 30 * sec, func(d time.Duration) [2]hostTimers {
		tick := 5 * sec
		if d <= 10*sec {
			tick = d / 4
		}
		mosquitto := webSocketPings(beatTimer{every: 5 * minute, answerWithin: 10 * sec})
		mosquitto.silenceLimit = d * 3 / 2
		return [2]hostTimers{heartbeats(beatTimer{every: d, reset: byBoth, tick: tick, answerWithin: 10 * sec}, 0), mosquitto}
	}},
	{"mqtt.js", mqttProtocol.inWebSocket(webMQTTPort, opBinary), minute, func(d time.Duration) [2]hostTimers {
		return [2]hostTimers{heartbeats(beatTimer{every: d, reset: byBoth, answerWithin: d / 2}, 0), {silenceLimit: d * 3 / 2}}
	}},
	{"ws-with-mqtt", mqttProtocol.inWebSocket(webMQTTPort, opBinary), 30 * sec, func(d time.Duration) [2]hostTimers {
		return [2]hostTimers{webSocketPings(beatTimer{every: d, answerWithin: d, hasPayload: true}), {}}
	}},
	{"ws", jsonProtocol.inWebSocket(webSTOMPPort, opText), 30 * sec, func(d time.Duration) [2]hostTimers {
		return [2]hostTimers{{}, webSocketPings(beatTimer{every: d, answerWithin: d})}
	}},
	{pythonWebSockets, jsonProtocol.inWebSocket(webSTOMPPort, opText), 20 * sec, func(d time.Duration) [2]hostTimers {
		both := webSocketPings(beatTimer{every: d, answerWithin: 20 * sec, hasPayload: true})
		return [2]hostTimers{both, both}
	}},
	{"nats.go", natsProtocol, 2 * minute, func(d time.Duration) [2]hostTimers {
		server := beatTimer{every: 2 * minute, reset: byRequest, tick: 2 * minute, answerWithin: 4 * minute}
		return [2]hostTimers{heartbeats(beatTimer{every: d, answerWithin: 2 * d}, 0), heartbeats(server, 0)}
	}},
}

// pythonWebSockets is the library whose pings all cross, because an unknown program may read their payloads.
const pythonWebSockets = "python-websockets"
