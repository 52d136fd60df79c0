// Package keyless lets a site terminate the TLS of an adopted broker's clients, although only the hub has the broker's
// key.
//
//	device --TLS-- Conn ~~ stream with the decrypted bytes ~~ hub --its own TLS-- broker
//
// crypto/tls performs the handshake at the site, and asks the hub for its one signature:
//
//  1. The site reads the ClientHello, and prepares its first flight with the chain, the ALPN protocol and the
//     [Profile] that it expects of the broker. It holds that flight back.
//  2. Its [Question] states what it expects, and has the message to sign unless the device resumes a session.
//  3. The hub connects to the broker as the device would. If the broker does what the site expects, the [Answer]
//     approves. Otherwise it corrects the site, which returns to step 1 with the same ClientHello.
//  4. Only after an approval does the device get a byte. In every other case its ClientHello goes into the stream
//     untouched, or takes another path.
//  5. The hub completes its own handshake after the device has completed its handshake, so the broker's timers run as
//     they would without the tunnel. If the broker asks for a client certificate, so does the site, and the site's
//     [Report] says which certificate the device has presented.
//
// In TLS 1.3, the session ticket is sent with the broker's first bytes, so a device that never reads can close cleanly.
//
// SPEC.md section 16.8 defines the messages, and SECURITY.md says what a site can do with signatures.
//
// # Limitations
//
//   - A device that needs a HelloRetryRequest is left to the hub, because that request would precede the approval.
//   - The site keeps the chain and the keys of its session tickets only in memory.
package keyless
