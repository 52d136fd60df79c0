package controlpath

import "net"

// Listener relies on the socket's access control list, because Windows does not report which
// user has connected.
type Listener struct{ *net.UnixListener }

// Check trusts whoever was able to create the socket.
func Check(*net.UnixConn, string) error { return nil }
