// Package credentials loads a TLS server's certificate, private key, client CAs
// and certificate revocation lists (CRLs), and reloads them when the files
// change. It also caches TLS sessions. [Client] is the counterpart for outgoing
// connections.
//
//	certificate, key --+
//	client CA ---------+--> Credentials.Config: a *tls.Config for the next connection
//	revocation list ---+         VerifyConnection checks the CRLs, WrapSession caches
//
// [Open] fails if a file is invalid. If a file becomes invalid later, the
// previous credentials stay in use and [Credentials.Fault] reports the error.
//
// # File formats
//
// [ParsePair] and [ParseAuthorities] accept certificates and private keys in the
// forms in which CAs and tools deliver them. A file is in DER, or in PEM with any
// text around its blocks. One PEM file may hold both a chain and its key, and the
// chain may begin with either end. An error says what a file holds instead, and
// how to convert it. ParsePair accepts all that [tls.X509KeyPair] does. These
// functions do no I/O, so callers choose their limits and permissions.
//
// # Revocation
//
// If a CRL file is configured, every client certificate needs a current CRL
// from its issuer (RFC 5280 section 6.3). A client whose revocation status is
// unknown is refused, as with OpenSSL's CRL_CHECK, which brokers use. Each CRL
// must be signed by a certificate in the client CA file. A CRL with an Issuing
// Distribution Point covers only the certificates in its scope. Indirect CRLs,
// delta CRLs and other critical extensions are refused. Revocation does not
// close open connections.
//
// # Sessions
//
// A session ticket (RFC 8446 section 4.6.1, RFC 5077) is a random key into a
// cache in memory. A self-contained ticket would include the client's
// certificate, and those 2 kB would cross the link twice. Sessions are lost on
// a restart and evicted when the cache is full. Their clients then perform a
// full handshake.
package credentials
