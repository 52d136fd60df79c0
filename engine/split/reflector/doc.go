// Package reflector lets the host's kernel end TCP connections whose packets the gateway reads from its TUN
// interface. It stands in for a TCP/IP stack in the slim build, and needs no NAT rule.
//
// Each connection gets an alias, which is a port of a neighbour address that the host routes into the interface. The
// reflector readdresses the other host's packets as if they came from the alias, and writes them back to the
// interface. The kernel's answers go to the alias, so the gateway reads them too, and reverses the change.
//
//	device -> server    == reflector ==>    alias -> the gateway's address and listening port
//	device <- server    <== reflector ==    alias <- the gateway's address and listening port
//
// A client's SYN reaches the kernel only when its request is accepted, so it can be held or refused. To dial from a
// foreign address, the gateway connects a socket to a new alias.
//
// The firewall must accept the listening port from the interface. The reflector tests that with SYNs of its own, and
// takes no client while they get no answer, or while the process is short of file descriptors.
//
// With the key redirect, NAT rules send the devices to a port of the gateway instead, so the kernel accepts their
// connections before the gateway sees them.
//
// # Limitations
//
//   - The interface needs an address of the connection's IP version.
//   - Each packet passes the interface once more than with a stack.
//   - A hub splits only the IP versions of its tunnel addresses, and of the [[peer]] tables in its main file.
//   - A host that stops reading and drops bytes without closing its TCP window, as gVisor can, counts as dead after a
//     minute.
//   - With redirect, the router's kernel accepts a device before the server has accepted it, and the device bypasses
//     the router's forwarding rules. If the router's own file selects split mode for a server in the router's LAN, that
//     server sees the gateway's address instead of the device's.
package reflector
