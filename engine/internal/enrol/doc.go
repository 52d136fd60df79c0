// Package enrol lets a site become a peer of a hub by presenting a token.
//
//  1. [Init] writes the hub's key and configuration.
//  2. [Invite] saves an [Invitation] in the hub's [Store] and returns its [Token].
//  3. [Join] creates the site's key and sends the token's secret to the hub.
//  4. The hub's [Server] assigns a name and addresses that its ledger shows to be free, adds the
//     peer, and replies with a [Grant].
//  5. Join validates the grant and writes the site's configuration.
//
// [InviteReplacement] issues a token with which new hardware takes over an existing peer.
//
// The hub recognises a site by its key, so either end may crash at any step and the site can
// repeat the request. Only the hub's clock is used. docs/enrolment.md describes the formats.
//
// One gateway at a time may serve a store. Joined sites use TUN mode.
package enrol
