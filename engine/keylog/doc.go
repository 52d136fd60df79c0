// Package keylog collects the TLS session keys that let lanes decrypt connections
// for compression. They come from key logs in the SSLKEYLOGFILE format (RFC 9850),
// and from the servers whose TLS the gateway terminates. [Keys] knows which servers
// are decrypted, and holds a gateway's keys. After a restart, it also holds those
// of the sessions that the gateway continues, which no key log has.
//
// A [Store] indexes secrets by the ClientHello's random, and serves as the
// gateway's seal.Source. It receives lines from a capture through [Store.Add],
// from a TLS server in this process through [Store.Writer], and from a growing
// file through a [Follower]. When a lookup misses, the Store reads its files
// immediately. A TLS library logs a secret before it sends the records that use
// it, so the lookup need not wait for the next poll.
//
// A Follower keeps working when its file is rotated, truncated, removed or
// recreated. It refuses a file that users other than its owner and group can
// access. It can erase the lines that it has read by punching holes
// (fallocate(2)), which frees the blocks but keeps the file's length. A hole
// ends after the last complete line that was read, so concurrent writes are
// never lost, whether or not the writer uses O_APPEND. Other readers see zeros
// in place of the erased lines.
//
// # Limits
//
// A full Store evicts old connections. logrotate's copytruncate can lose the
// lines that are written between the copy and the truncation. Only the last 64
// MiB of an existing file are read. Dropped secrets and read buffers are
// zeroed, but copies that the Go runtime leaves behind when it moves a stack
// are not.
package keylog
