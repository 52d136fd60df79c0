package controlpath

import "net"

// OwnerListener relies on the socket's access control list, because Windows does not report which
// user has connected.
type OwnerListener struct{ *net.UnixListener }

// CheckOwner trusts whoever was able to create the socket.
func CheckOwner(*net.UnixConn, string) error { return nil }
