// Package siteidentity keeps the client certificates and private keys with which a hub connects to a
// broker on behalf of its sites.
//
//  1. A command reads an [Identity] and saves it in the [Store], for a peer or for an invitation.
//  2. When a site joins, [Store.Enrol] gives it the identities of its invitation.
//  3. The gateway calls [Store.Select] whenever a broker asks for a certificate. That reads the
//     site's file, so a change applies to the next connection.
//  4. A [Sweeper] deletes the files that no longer have a site, and reports expiry times.
//
// Identities belong to a site's tunnel key. Names and addresses can pass to another site, so they
// never grant access to a file.
//
// A device selects an identity by presenting its certificate. A client without one gets a site's only identity if it is
// one of that identity's [Users].
//
// Removing an identity does not close the connections that have used it.
package siteidentity
