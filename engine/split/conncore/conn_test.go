package conncore

import (
	"testing"
	"time"
)

// Scripts begin with an MQTT session, or with a connection of an unknown protocol.
const (
	session = `
		0s client sends CONNECT
		100ms broker gets CONNECT
		100ms broker sends CONNACK
		200ms client gets CONNACK`
	goodbye = session + `
		1s client sends DISCONNECT
		1.1s broker gets DISCONNECT`
	opaque = `
		0s client sends BYTES
		100ms broker gets BYTES`
)

func TestScripts(t *testing.T) {
	for name, test := range map[string]struct {
		window time.Duration
		script string
	}{
		"each direction closes by itself": {script: opaque + `
			1s client closes
			1.1s broker gets EOF
			5m0s broker sends BYTES
			5m0.1s client gets BYTES
			6m0s broker closes
			6m0.1s client gets EOF`},
		"a FIN after a DISCONNECT waits": {script: goodbye + `
			1.1s broker closes
			1.2s client gets EOF
			1.3s client closes
			11.4s broker gets EOF`},
		"that FIN goes with the next frame": {script: goodbye + `
			1.1s broker closes
			1.2s client gets EOF
			1.3s client closes
			5s client2 sends CONNECT
			5.1s broker gets EOF
			5.1s broker2 gets CONNECT`},
		"that FIN is soon sent to a broker that does not close": {script: goodbye + `
			1.15s client closes
			2s broker gets EOF`},
		"a FIN without a DISCONNECT does not wait": {script: session + `
			1s client closes
			1.1s broker gets EOF`},
		"a reset lingers after the last bytes": {script: opaque + `
			1s client sends BYTES
			1s client resets
			1.1s broker gets BYTES
			1.35s broker gets RESET`},
		"a reset waits for a paused reader": {script: opaque + `
			1s broker pauses
			1s client sends BYTES
			1s client resets
			2m1s broker resumes
			2m1s broker gets BYTES
			2m1s broker gets RESET`},
		"a reset does not wait for ever": {script: opaque + `
			1s broker pauses
			1s client sends BYTES
			2s client resets
			2m2.1s broker gets RESET`},
		"a paused reader keeps its connection": {script: opaque + `
			1s broker pauses
			1s client sends BYTES
			1h0m0s broker resumes
			1h0m0s broker gets BYTES`},
		"so does one that is out of memory": {script: opaque + `
			1s broker overflows
			1s client sends BYTES
			10m0s broker resumes
			10m0s broker gets BYTES`},
		"until it dies": {script: opaque + `
			1s broker overflows
			1s client sends BYTES
			5m1s broker dies
			6m0.1s broker gets RESET
			6m0.2s client gets RESET`},
		"a dead host loses it": {script: opaque + `
			1s broker dies
			1s client sends BYTES
			1m0.1s broker gets RESET
			1m0.2s client gets RESET`},
		"the broker decides how late a client may ping": {script: session + `
			6.1s broker gets PINGREQ
			1m0s client sends PINGREQ
			1m0s client gets PINGRESP
			1m0.1s broker gets PINGREQ
			1m6.1s broker gets PINGREQ
			1m12.1s broker gets PINGREQ
			1h0m0s end`},
		"a silent client expires once the broker has closed": {script: session + `
			6.1s broker gets PINGREQ
			18.1s broker closes
			18.2s client gets EOF
			20.3s broker gets EOF
			20.45s client gets RESET`},
		"the pings end while a client without a keepalive is silent": {script: `
			0s client sends CONNECT0
			100ms broker gets CONNECT0
			100ms broker sends CONNACK
			200ms client gets CONNACK
			10.1s broker gets PINGREQ
			20.1s broker gets PINGREQ
			30.1s broker gets PINGREQ
			1m40.2s client sends PINGREQ
			1m40.2s client gets PINGRESP
			1m40.3s broker gets PINGREQ
			2m25.3s broker gets PINGREQ
			3m10.3s broker gets PINGREQ
			3m55.3s broker gets PINGREQ
			1h0m0s end`},
		"an idle connection relies on the heartbeat": {script: session + `
			1s link fails
			6.1s broker gets PINGREQ
			8s client sends PINGREQ
			8s client gets PINGRESP
			12.1s broker gets PINGREQ`},
		"a reconnect waits for the broker's close": {script: session + `
			1s client closes
			1s client2 sends CONNECT
			1.1s broker gets EOF
			3s broker closes
			3s broker2 gets CONNECT
			3.1s client gets EOF`},
		"a successor waits for a paused server only briefly": {script: opaque + `
			1s broker pauses
			1s client sends BYTES
			1s client closes
			2s client2 sends BYTES
			7.5s broker2 gets BYTES`},
		"a successor follows the last acknowledgement": {script: opaque + `
			1s broker pauses
			1s client sends BYTES
			1s client closes
			2s client2 sends BYTES
			3s broker resumes
			3s broker gets BYTES
			3s broker gets EOF
			3s broker2 gets BYTES`},
		"only the broker's close ends a client that has left": {script: session + `
			1s link fails
			1s client sends PUBLISH DISCONNECT
			1s client closes
			5s link returns
			5s broker gets PUBLISH DISCONNECT
			5s broker gets EOF
			6s broker closes
			6.1s client gets EOF`},
		"a DISCONNECT waits for no window": {window: time.Minute, script: session + `
			1s client sends PUBLISH
			2s client sends DISCONNECT
			2.1s broker gets PUBLISH DISCONNECT`},
		"a gateway that stops does not confirm bytes that have not crossed": {script: session + `
			1s link fails
			1s client sends PUBLISH DISCONNECT
			2s client loses its gateway
			2.25s client gets RESET`},
		"nor those of a client that has not waited for its CONNACK": {script: `
			0s link fails
			0s client sends CONNECT PUBLISH DISCONNECT
			2s client loses its gateway
			2.25s client gets RESET`},
		"nor those that the peer holds for a slow broker": {script: session + `
			1s broker stalls
			1s client sends PUBLISH DISCONNECT
			2s client loses its gateway
			2.25s client gets RESET`},
		"nor does the broker's gateway": {script: session + `
			1s broker stalls
			1s client sends PUBLISH DISCONNECT
			2s broker loses its gateway
			2.1s client gets RESET`},
		"nor if the broker's TCP has yet to acknowledge them": {script: session + `
			1s broker pauses
			1s client sends PUBLISH DISCONNECT
			2s broker loses its gateway
			2.1s client gets RESET`},
		"a gateway that stops passes on the broker's close": {script: session + `
			1s client sends PUBLISH DISCONNECT
			1s client loses its gateway
			1.1s broker gets PUBLISH DISCONNECT
			1.1s broker gets EOF
			1.1s broker closes
			1.2s client gets EOF`},
		"the close of a peer that stops does not confirm a goodbye that it has crossed": {script: session + `
			1s broker flushes
			1.2s broker loses its gateway
			1.2s broker gets EOF
			1.25s client sends DISCONNECT
			1.3s client gets RESET
			1.3s end`},
		"a broker's own close that crosses a goodbye stays a close": {script: session + `
			1.2s broker closes
			1.25s client sends DISCONNECT
			1.3s client gets EOF
			1.3s end`},
		"the broker's close does not confirm bytes that a stop has dropped": {script: session + `
			1s broker sends PUBLISH
			1s client stalls
			2s client loses its gateway
			2s client sends PUBLISH DISCONNECT
			2.1s broker gets EOF
			2.1s broker closes
			3s client resumes
			3s client gets PUBLISH
			3.25s client gets RESET`},
		"a paused reader outlasts a sender that has closed and gone": {script: opaque + `
			1s broker pauses
			1s client sends BYTES
			1s client closes
			1m30s client resets
			1h0m0s broker resumes
			1h0m0s broker gets BYTES
			1h0m0s broker gets EOF
			1h0m0s broker gets RESET`},
		"but not a new connection between the same ports": {script: opaque + `
			1s broker pauses
			1s client sends BYTES
			1s client closes
			2s client resets
			5m0s broker is displaced
			5m5s broker gets RESET`},
		"nor its own attempt to send to that host": {script: opaque + `
			1s broker pauses
			1s client sends BYTES
			1s client closes
			2s client resets
			5m0s broker sends BYTES
			5m0s broker gets RESET`},
		"a reset does not overtake a close": {script: opaque + `
			1s link fails
			1s client sends BYTES
			1s client closes
			1s client resets
			2s link returns
			2s broker gets BYTES
			2s broker gets EOF
			2.25s broker gets RESET`},
		"nor one that has no bytes before it": {script: opaque + `
			1s link fails
			1s client closes
			1s client resets
			2s link returns
			2s broker gets EOF
			2.25s broker gets RESET`},
		"a message that waits for its window causes no probe": {window: 10 * time.Second, script: session + `
			1s client sends PUBLISH
			6.1s broker gets PINGREQ
			8s client sends PINGREQ
			8s client gets PINGRESP
			11.1s broker gets PUBLISH`},
		"pings stop when the client's messages go nowhere": {script: session + `
			1s client sends PUBLISH
			1.1s broker gets PUBLISH
			2s client sends PUBLISH
			2.1s broker gets PUBLISH
			2.5s link fails
			3s client sends PUBLISH
			6.1s broker gets PINGREQ
			8.9s client sends PINGREQ
			8.9s client gets PINGRESP
			9s client sends PINGREQ
			15s link returns
			15s client gets PINGRESP
			15s broker gets PINGREQ
			15s broker gets PUBLISH`},
		"pings stop when the broker's messages go nowhere": {script: session + `
			1s broker sends PUBLISH
			1.1s client gets PUBLISH
			2s broker sends PUBLISH
			2.1s client gets PUBLISH
			2.5s link fails
			3s broker sends PUBLISH
			6.1s broker gets PINGREQ
			9s client sends PINGREQ
			19s end`},
		"the end of the messages costs one probe": {script: session + `
			1s broker sends PUBLISH
			1.1s client gets PUBLISH
			2s broker sends PUBLISH
			2.1s client gets PUBLISH
			6.1s broker gets PINGREQ
			9s client sends PINGREQ
			9.2s client gets PINGRESP
			12.1s broker gets PINGREQ
			17s client sends PINGREQ
			17s client gets PINGRESP`},
		"a restart between CONNECT and CONNACK keeps the pings local": {script: `
			0s client sends CONNECT
			100ms broker gets CONNECT
			150ms client restarts
			150ms broker restarts
			200ms broker sends CONNACK
			300ms client gets CONNACK
			1s client sends PINGREQ
			1s client gets PINGRESP
			1.1s end`},
		"a restart repeats no bytes that have arrived, and loses none that have not": {script: opaque + `
			1s client sends BYTES
			1.1s broker gets BYTES
			1.11s client sends HELLO
			1.15s client restarts
			1.25s broker gets HELLO
			1m0s end`},
		"a restart sends the messages of a window": {window: time.Minute, script: session + `
			1s client sends PUBLISH
			2s client restarts
			2.1s broker gets PUBLISH
			3s client sends PUBLISH
			5s end`},
		"a broker gets a ping as soon as its gateway is back": {script: session + `
			5s broker saves
			8s client sends PINGREQ
			8s client gets PINGRESP
			10s broker restores
			10s broker gets PINGREQ
			16s broker gets PINGREQ`},
		"the pause of its gateway is no silence of a client": {script: session + `
			6.1s broker gets PINGREQ
			7s client saves
			12.1s broker gets PINGREQ
			18.1s broker gets PINGREQ
			20s client restores
			24.1s broker gets PINGREQ
			25s client sends PINGREQ
			25s client gets PINGRESP
			30.1s broker gets PINGREQ`},
		"a ping that is owed is answered after a restart": {script: session + `
			6.1s broker gets PINGREQ
			8s client stalls
			8s client sends PINGREQ
			9s client saves
			9s client resumes
			10s client restores
			10s client gets PINGRESP`},
		"a half-close outlasts a restart": {script: opaque + `
			1s client closes
			1.1s broker gets EOF
			2s broker restarts
			3s client restarts
			4s broker sends BYTES
			4.1s client gets BYTES
			5s broker closes
			5.1s client gets EOF`},
		"a reset still waits for its bytes after a restart": {script: opaque + `
			1s broker stalls
			1s client sends BYTES
			1s client resets
			2s broker restarts
			1m0s broker resumes
			1m0s broker gets BYTES
			1m0.25s broker gets RESET`},
		"a connection that has ended is delivered after a restart": {script: opaque + `
			1s link fails
			1s client sends BYTES
			1s client resets
			2s client restarts
			3s link returns
			3s broker gets BYTES
			3.25s broker gets RESET`},
		"a reconnect still waits for the broker's close after a restart": {script: session + `
			1s client closes
			1s client2 sends CONNECT
			1.1s broker gets EOF
			2s broker restarts
			3s broker closes
			3s broker2 gets CONNECT
			3.1s client gets EOF`},
		"a reconnect after a restart finds its predecessor": {script: session + `
			1s client closes
			1.1s broker gets EOF
			2s broker restarts
			2s client2 sends CONNECT
			3s broker closes
			3s broker2 gets CONNECT
			3.1s client gets EOF`},
	} {
		t.Run(name, func(t *testing.T) { runScript(t, test.window, test.script) })
	}
}
