package conncore

import "sheaf/engine/split/keepalive"

// awaitsProbe reports whether a connection with that doubt stops standing in for the other host until the peer is heard.
//
// A NAT in front of the initiator can forget the tunnel. It then drops all of the listener's packets, and only the
// initiator's next one repairs the path. Without the gateways, a host's keepalive would soon be that packet, but now it can
// take a whole heartbeat. An unacknowledged message therefore tells a listener nothing about the link, and the heartbeat
// decides. Overdue messages count at both ends, because those from the initiator would have repaired the path.
//
// A listener still sends the probe. An initiator that only receives puts off its heartbeat, so the answers keep the
// listener's own timeout from running out first.
func (l *Link) awaitsProbe(doubt keepalive.Doubt) bool {
	return doubt == keepalive.Overdue || (doubt == keepalive.Unacknowledged && !l.IsListener)
}
