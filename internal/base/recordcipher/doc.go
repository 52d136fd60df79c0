// Package recordcipher encrypts and decrypts the records of TLS 1.2 and 1.3, given a session's secrets. The codec uses it
// to re-encrypt the hosts' records, and a gateway to continue its own sessions after a restart.
//
// [Keys] serve one direction. They do not count records, so the caller must never seal two different ones with the same
// sequence number.
//
// # Limitations
//
// Only the suites with an AEAD are supported, and not those with CBC.
package recordcipher
