// Package enrol lets a site become a peer of a hub by presenting a token.
//
//  1. [Init] writes the hub's key and configuration.
//  2. [Invite] saves an [Invitation] in the hub's [Store] and returns its [Token].
//  3. [Join] creates the site's key and sends the token's secret to the hub.
//  4. The hub's [Server] assigns a name and addresses that its lease log shows to be free, adds the
//     peer, and replies with a [Grant].
//  5. Join validates the grant and writes the site's configuration. If the site is to answer TLS for the
//     broker's name, Join also creates a certificate and a CA for that site alone (sitecert.go).
//
// [InviteReplacement] issues a token with which new hardware takes over an existing peer.
//
// The hub recognises a site by its key, so either end may crash at any step and the site can
// repeat the request. Only the hub's clock is used.
//
// The site connects to the hub's ordinary port over QUIC or TLS 1.3, with its new key and the ALPN
// protocol "sheaf-enrol/1". It sends one request and gets one reply, each at most 16 KiB of JSON after
// a two-byte length; protocol.go has the fields. The hub admits one site at a time. It takes a use by
// writing a pending claim, writes and applies the peer file, updates the lease log, confirms the claim,
// and replies. Once the peer exists, a repeated request succeeds even if the token has expired.
// [Token] and [Store] describe their formats.
//
// Replicas may share a store. Each holds the store's lock for all those steps, and first reads the peer files
// that have changed. A site may repeat its request at any replica.
//
// The hub avoids giving a new site the name or address of an old one, because brokers and firewalls may still refer to
// the old site. If no unused address is left, a site gets one that has been free for at least a day. A site with the
// same name as a removed one can get that site's address at once.
package enrol
