package bridge

import (
	"context"

	"sheaf/internal/base/mqttpacket"
	"sheaf/tools/sheaf/internal/mosquitto"
)

// findDuplicates reports whether the central broker sends a message once for each matching filter in MQTT 3.1.1.
// It bypasses the gateway's relay, which could drop the copies.
func (c *command) findDuplicates(ctx context.Context, r mosquitto.Recipe) (sendsDuplicates bool, err error) {
	s, err := c.openSession(ctx, r, mqttpacket.Level311, 0)
	if err != nil {
		return false, err
	}
	defer s.leave(nil)

	copies, err := s.countStateCopies()
	return copies > 1, err
}

// countStateCopies publishes the state while two filters match it, and returns how often it comes back.
// No other topic is known to be free for a test.
func (s *session) countStateCopies() (copies int, err error) {
	const (
		requiredFlags = 2
		qos0          = 0
	)
	topic := s.recipe.StateTopic()
	subscription := []byte{0, subscribeID}
	unsubscription := []byte{0, unsubscribeID}
	for _, filter := range []string{topic, topic + "/#"} { // The wildcard also matches its parent level.
		subscription = append(mqttpacket.AppendString(subscription, filter), qos0)
		unsubscription = mqttpacket.AppendString(unsubscription, filter)
	}

	packets := mqttpacket.Append(nil, mqttpacket.SUBSCRIBE, requiredFlags, subscription...)
	packets = s.appendRetained(packets, stateID, topic, "0")
	packets = mqttpacket.Append(packets, mqttpacket.UNSUBSCRIBE, requiredFlags, unsubscription...)
	if _, err := s.Write(packets); err != nil {
		return 0, err
	}

	for {
		h, err := mqttpacket.ReadHeader(s.r)
		if err != nil {
			return 0, err
		}

		unread := h.Length
		if h.Type == mqttpacket.PUBLISH {
			p, err := mqttpacket.ReadPublish(s.r, h, s.level)
			if err != nil {
				return 0, err
			}
			unread = p.Unread
			if p.Topic == topic && !h.IsRetained() { // Each new subscription also gets the earlier, retained state.
				copies++
			}
		}
		if _, err := s.r.Discard(unread); err != nil || h.Type == mqttpacket.UNSUBACK {
			return copies, err
		}
	}
}
