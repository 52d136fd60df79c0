// Package tlsterm terminates TLS in the gateway. As the clients' TLS server, the gateway has the
// session keys, so lanes can compress the messages inside. As a TLS client, it relays connections
// to brokers that accept nothing else.
//
// The subfolder keyless lets a site terminate a broker's TLS, although only the hub has the broker's key.
//
// # Standing in for an adopted broker
//
// In split mode, the site terminates each device's TLS, and devices can resume their sessions there. A full handshake
// needs one signature, which the site gets from the hub in one round trip. Package keyless lists the steps of that
// exchange.
//
// For each device, the hub connects to the broker's own TLS listener, with that device's server name and ALPN
// protocols. The broker may see a second connection for a device if the hub's first handshake with it fails.
//
// The gateways answer a device as the broker would, so that old or small TLS libraries keep working. They offer no
// newer TLS version than the broker does, and send session tickets only if the broker does. Each device gets the chain
// that the broker presents at that moment, so the hub and the broker can load a renewed certificate in either order.
//
// The hub keeps earlier keys only in memory, so after a restart it can lack the key of a broker that has not been
// reloaded. While that keeps a connection encrypted, the hub repeats its own handshake without a device. The pause
// starts at one minute, and doubles up to 64 minutes. The hub resets the encrypted connections only when the broker
// presents a certificate whose key the hub has.
//
// If a gateway objects to a handshake, the device gets a TCP reset and no TLS alert, because some devices never connect
// again after an alert.
//
// # Copies of client certificates
//
// A device's signature is valid only in its own handshake, so the hub cannot pass the device's certificate on. The hub
// presents a copy instead, which has a key of the hub's and is signed with the CA's key. The copy has the same issuer,
// subject, serial number, dates and extensions as the original. Certificates are public, so the hub must itself see a
// device prove its key before it believes a site's report of that certificate. Package clientcert keeps those proofs.
//
//   - If a device connects for the first time or from a new address, the hub terminates that connection itself. After
//     10 s or a little more, it resets the connection, and the site terminates the TLS from then on.
//   - If a device presents a renewed certificate at a known address, the hub has no proof for it, so that attempt
//     fails. The hub terminates the next connection to check the key, and then resets it.
//   - If a certificate cannot be copied, or the broker refuses the copy, the hub opens the device's circuit breaker
//     (package ways) at once. The next connection stays encrypted, so that the broker judges the original.
//
// # A gateway with its own certificate
//
// A gateway that terminates TLS for a listener of the broker connects to the broker before the device's handshake. If
// that handshake is slow, the gateway connects again, and the broker may log the unused connection as an error.
//
// A site that terminates TLS sends the fingerprint of the device's certificate and the device's ALPN name to the hub.
// The hub cannot verify the fingerprint, so it uses the fingerprint only to choose among that site's identities.
//
// A NATS server normally sends an INFO line before TLS starts. With termination or an upstream, the gateway adapts that
// line, so that it says whether the device must use TLS. It also removes connect_urls from that line, but it cannot do
// so in the lines that follow the TLS handshake.
//
// # Key logs
//
// With a key log, neither gateway is a TLS server. One gateway decrypts the TLS records with the logged keys, and the
// other re-encrypts them to exactly the same bytes, with package seal. The keys travel inside the tunnel, which is why
// [[tls]] cannot be combined with the plain transport. With empty = true, the gateway erases the keys that it has read
// by punching holes into the file.
//
// # Limitations
//
//   - If a host closes its connection in the middle of a TLS record, the gateway cannot decrypt that record, and resets
//     the other host. A host should therefore finish its writes before it closes.
//   - If more devices connect at once than the site's CPU can serve, the hub terminates the TLS of the remaining ones,
//     and moves them to the site some minutes later.
//   - If a site has a keylog of its own, the connections whose TLS ends at the hub are compressed only if you also list
//     the adopted server in that site's [[tls]] table.
//   - The gateway keeps data records within a device's max_fragment_length or record_size_limit. It does not do so in
//     the handshake, so the certificate chain must fit into the device's buffer.
//   - If a device shares its address with a program that presents a new certificate, the hub terminates its new
//     connections for a while, instead of the site. "sheaf set --reconnect" ends that wait.
package tlsterm
