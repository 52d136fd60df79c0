// Package clientcert copies the certificates of devices, for a hub that connects to a broker in their place.
// It also remembers which of those certificates the hub may believe.
//
// # Copies
//
// A device's signature is valid only in its own handshake, so the hub cannot pass it on. The hub instead presents a
// copy of the device's certificate, which has a key of the hub's and is signed by the devices' CA. The copy has the
// same issuer, subject, serial number, dates and extensions, so the broker's user names, ACLs and revocation lists
// apply to it. An [Authority] makes the copies.
//
// # Proofs
//
// A [ProofStore] remembers the client certificates whose keys a hub has seen proved through each site.
//
// A site that terminates a device's TLS only reports which certificate the device has presented.
// Certificates are public, so the hub believes that report only if the same chain has once completed a full handshake
// with the hub itself, through the same site. The record of that handshake is a proof.
//
// The hub must decide which gateway terminates a connection before it knows the certificate. It therefore also
// remembers the clients' addresses, and itself terminates the first connection from an unknown address.
//
// A site's proofs belong to its tunnel keys, and are deleted when those keys are removed or changed.
// Losing the proofs is safe, because the hub then only terminates one more connection of each device.
//
// # Limitations
//
//   - A copy has another hash and another public key than the original.
//   - The caller must know that the device has the original's key.
package clientcert
