package engine

import "net"

// An ownListener lets in whom the access control list of its file does: Windows does not tell
// the user at the other end.
type ownListener struct{ *net.UnixListener }

// checkControl believes whoever could make a socket at the path.
func checkControl(*net.UnixConn, string) error { return nil }
