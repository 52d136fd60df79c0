// Package seal decrypts TLS records so that their contents can be compressed, and re-encrypts them to exactly the
// same bytes at the other gateway. A record is determined by its plaintext, its direction's traffic secret and its
// sequence number (RFC 8446 section 5.2, RFC 5246 section 6.2.3). A gateway that has received the secret once
// therefore does not need the ciphertext.
//
// As in crypto/cipher, to open a record is to decrypt it and to seal it is to encrypt it. A [Table] holds a lane's
// connections. In each [Conn], an [Opener] turns outbound TCP payloads into decrypted ("opened") payloads, and a
// [Sealer] turns the peer's decrypted payloads back into the originals. Records that cannot be decrypted pass
// through unchanged. engine/wire/SPEC.md section 10 specifies the format.
package seal
