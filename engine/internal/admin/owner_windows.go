package admin

import "net"

// ownerListener relies on the socket's access control list, because Windows does not report which
// user has connected.
type ownerListener struct{ *net.UnixListener }

// checkOwner trusts whoever was able to create the socket.
func checkOwner(*net.UnixConn, string) error { return nil }
