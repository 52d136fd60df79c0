package vsock

import "sheaf/netstack/vsock/vsockaddr"

// An Addr is a vsock address. See [vsockaddr.Addr].
type Addr = vsockaddr.Addr

// isHost reports whether a has the form vsock:PORT.
func isHost(a Addr) bool { return a.Path == "" && a.Guest == "" && a.CID == 0 }
