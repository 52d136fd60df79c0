// Package tls finds the records of TLS 1.0 to 1.3. This distinguishes encrypted flows from unrecognised ones, and
// saves the codec from searching ciphertext for matches.
//
// These interfaces build on the five-byte record header:
//
//   - Scanner finds records on the data path. It handles any split across segments and buffers at most one
//     record header.
//   - HeaderScanner yields the headers alone, unchecked, for callers with rules of their own.
//   - Parse returns a record and the position of its fragment, for tools and tests.
//   - ClientRandom and ServerHello return what decryption needs: the connection's identifier in a key log, and
//     its cipher suite.
//   - Layer lets any gopacket program display the records.
//
// Each record is one message, named after its content type. All application data is marked Encrypted, and so is
// everything after a ChangeCipherSpec. Handshake records before that are compared like other messages, because a
// broker sends the same certificates to every client.
//
// Section numbers refer to RFC 8446, TLS 1.3. The records of 1.0 to 1.2 have the same format (RFC 5246 section
// 6.2).
//
// Limitations:
//   - DTLS, QUIC, SSL 2.0 and SSL 3.0 are not supported.
//   - Records have no topic. The server name in a ClientHello is not read.
//   - Records of more than 2^14+256 bytes are rejected, although 1.0 to 1.2 allow them with compression.
//   - TLS 1.3 encrypts the content type, so alerts and later handshake messages appear as application data.
//   - If scanning starts in the middle of a connection, handshakes and alerts are assumed to be unencrypted
//     until a ChangeCipherSpec is seen. A wrong assumption only costs bytes.
//   - A single header of a record that is longer than its segment could occur by chance, so it is accepted only
//     on well-known ports.
//
// Other programs can use [Parse], or [Layer] with gopacket, as its example shows.
package tls
