//go:build !debug

package identity

import "io"

// keyLog returns nil. Only a build with the tag debug can write the transport's TLS secrets.
func keyLog() io.Writer { return nil }
