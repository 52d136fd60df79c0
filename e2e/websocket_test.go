package e2e

import (
	"fmt"
	"testing"
)

// TestWebSocket tests MQTT over WebSocket. Each client frame has a random mask, which adds four
// incompressible bytes to each acknowledgement.
func TestWebSocket(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	l.broker().mosquitto(fmt.Sprintf("listener 9001 %s", l.broker().host4), "protocol websockets")
	l.compare(
		trial{
			fanout:   fanout{protocol: "mqtt over websocket", topic: "plant/line-3/state"},
			delivery: tally{"mqtt-ws", "PUBLISH", "plant/line-3/state"},
			typical:  2.5,
		},
		trial{
			fanout:   fanout{protocol: "mqtt over websocket", topic: "plant/line-3/orders", qos: 1, far: true},
			delivery: tally{"mqtt-ws", "PUBLISH", "plant/line-3/orders"}, answer: tally{"mqtt-ws", "PUBACK", ""},
			typical: 10.2,
		},
	)
}
