// Package mqttsn parses MQTT-SN 1.2, which is MQTT for sensor networks, over UDP.
//
// parseHeader reads a datagram up to its data. Three interfaces build on it:
//
//   - Scanner produces one span per datagram on the data path, with its topic and per-flow fields.
//   - Parse returns the fields of a message, for tools and tests.
//   - Layer lets any gopacket program display MQTT-SN.
//
// The topic (Span.Event) of a PUBLISH is its two-byte topic ID or short topic name. That of a REGISTER, SUBSCRIBE
// or UNSUBSCRIBE is the topic that it names. The only per-flow field is the message ID.
//
// A message that a forwarder has encapsulated is reported as the inner message, and its span includes the
// encapsulation header.
//
// Section numbers refer to the MQTT-SN Protocol Specification, version 1.2.
//
// Limitations:
//   - The specification assigns no port. Gateways usually listen on 1883, 1884 or 10000. Other programs also use
//     10000, so it needs a binding.
//   - Except for predefined IDs and short names, topic IDs are assigned per client. Registrations are not
//     tracked, so equal IDs of two clients may be different topics, and one topic may have several IDs.
//   - On unknown ports, MQTT-SN is recognised only by a CONNECT or a client's REGISTER.
//   - Version 2.0, which has different fields, and DTLS are not supported.
//
// Other programs can use [Parse], or [Layer] with gopacket, as its example shows.
package mqttsn
