package beat

import "strings"

// A dialect describes the keepalives of one protocol.
type dialect struct {
	// client and server list how each host's bytes may begin.
	client, server []string
	// layers says whether the protocol is followed directly on TCP, and inside WebSocket.
	layers     [Layers]bool
	newScanner func() scanner
	// beat is what a gateway repeats. answer is what the beat gets, or empty for a heartbeat.
	// WebSocket has neither, because its frames vary.
	beat, answer string
	// isBarrier is set if hosts take an answer as proof that their earlier messages have arrived.
	isBarrier bool
}

var dialects = []*dialect{webSocket, amqp, amqp10, stomp, mqtt, nats}

// hasPings reports whether the dialect's beats get answers.
func (d *dialect) hasPings() bool { return d.answer != "" || d.isBarrier }

// detect returns the dialect with which a host begins. Without one, it reports whether further bytes could decide.
func detect(opening string, isClient bool, l layer) (found *dialect, mayFollow bool) {
	for _, d := range dialects {
		if !d.layers[l] {
			continue
		}
		starts := d.server
		if isClient {
			starts = d.client
		}
		for _, start := range starts {
			if start == opening {
				return d, true
			}
			mayFollow = mayFollow || strings.HasPrefix(start, opening)
		}
	}
	return nil, mayFollow
}
