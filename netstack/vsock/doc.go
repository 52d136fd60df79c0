// Package vsock implements the host side of AF_VSOCK stream sockets, so that guests without a NIC can reach the
// gateway. See vsock(7) and section 5.10 of the Virtual I/O Device specification, version 1.2 ("virtio 1.2").
// Guests address a Host as CID 2. It accepts and opens connections over three transports:
//
//	QEMU guest            vhost-user rings -- session --+
//	                      (a port created by Plug)      |
//	vhost-vsock guest     the host kernel's AF_VSOCK ---+--- Host.Listen, Host.Dial --- net.Conn
//	                                                    |
//	Firecracker or        Unix sockets at PATH ---------+
//	Cloud Hypervisor      and PATH_PORT
//
// For a vhost-user port, this package implements the vsock protocol itself. A session lasts from the start of the
// guest's driver until that is reset or the hypervisor exits, so it outlasts a pause of the guest.
// The session's table holds the streams, each with its unread input and its pending
// output. The table is a pure state machine without clocks, locks or rings, and sees only copies of the guest's
// packets.
//
//	packet from the guest --- table.receive ---> stream: data, credit, shutdown flags
//	packet to the guest   <-- table.next ------- streams with a packet to send, round-robin
//
// A guest's resources are bounded. Its streams get at most 32 MiB of credit in total, and it may open 1024 streams
// itself. At most 128 resets for unknown streams are queued, and the guest's ring is not read while that queue is
// full. A protocol error in a stream resets that stream, and a corrupt ring stops that port. Neither affects
// anything else.
//
// Limits: datagrams and SOCK_SEQPACKET are not supported, and guests cannot reach each other. The device's event
// queue is left to the front end, as QEMU expects.
package vsock
