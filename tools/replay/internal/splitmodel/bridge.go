package splitmodel

import "sheaf/parsers/mqtt"

// StoreAndForward gives the site a broker of its own, at which all unencrypted MQTT connections end. One bridge, which
// is always connected, carries their messages and acknowledgements. Its messages have the captured QoS, and a
// message for several clients crosses once for each.
func (c *Capture) StoreAndForward() { c.isBridged = true }

// HasBridge reports whether a connection has ended at the site's broker.
func (c *Capture) HasBridge() bool { return c.bridge != nil }

// endsAtSite reports whether the site's broker would take a packet of this type without sending anything.
func endsAtSite(name mqtt.Name) bool {
	switch name {
	case mqtt.CONNECT, mqtt.CONNACK, mqtt.SUBSCRIBE, mqtt.SUBACK,
		mqtt.UNSUBSCRIBE, mqtt.UNSUBACK, mqtt.DISCONNECT, mqtt.AUTH:
		return true
	}
	return false
}

// forward returns what the bridge writes in place of an MQTT client or its broker.
func (c *Capture) forward(w Write) Write {
	if c.bridge == nil {
		c.bridge = &captured{key: w.conn.key, resumed: true}
	}
	forwarded := Write{conn: c.bridge, from: w.from, data: w.data, mqtt: w.mqtt}
	if w.after > 0 {
		forwarded.after = c.bridge.ways[1-w.from].written
	}
	c.bridge.ways[w.from].written += int64(len(w.data))
	return forwarded
}
