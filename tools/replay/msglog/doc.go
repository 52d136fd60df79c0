// Package msglog reads logs of pub-sub messages and synthesises the packets that would have
// carried them, so that traffic can be replayed without a capture.
//
//	text -> Reader -> Message -> Synthesiser -> pcap.Packet
//
// A log is JSON, CSV, InfluxDB's line protocol, or the output of mosquitto_sub or "nats sub".
// docs/reference/recordings.md lists the forms.
// The Reader sorts the messages by time, and leaves out retained ones.
//
// # Formats
//
// Inside the Reader, a decoder recognises the format and parses the records:
//
//	bytes -> text -> JSON, table, nats, influx, bodies or lines -> fields -> messageFilter -> logRecord
//
// The start of the text decides the format. If no usual name shows the time or the date of a table or of JSON, a guess
// finds them by the values in the first 64 KiB. Whatever the text does not state, such as the unit
// of its times, is reported in a note. A ledger accounts for every record and field, and raises a doubt if
// what was left out may decide a forecast. [Fields] from the user settle the doubt.
//
// A record of a log without topics may itself be the message, as {"t":1,"value":21.5,"rpm":900} is. The whole record
// therefore counts as the payload if it has an unknown field, or two fields that are named like a payload. A field
// named payload, b64 or hex always counts as the payload.
//
// # Limits
//
//   - Each client publishes over one MQTT 3.1.1 connection. There are no subscribers.
//   - A client never disconnects, but stops its pings 30 days after its last message.
//   - QoS 2 is treated as QoS 1.
//   - A record can be up to 16 MiB long, and a log can have up to 1,048,576 clients. A log of more than
//     128 MiB must be roughly in order of time.
//   - Comment lines, a title and records about the recording are skipped. A JSON log that is cut off
//     yields its complete messages. Any other invalid message is an error that names its line.
//   - If a log has no topics, all messages get the same one.
//   - The hosts resemble Linux with TCP_NODELAY on a LAN. They lose nothing, and no congestion
//     or receive window limits them. A client writes about 16,000 messages per second at most.
package msglog
