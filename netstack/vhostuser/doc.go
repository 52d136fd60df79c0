// Package vhostuser implements the back end of the vhost-user protocol. A hypervisor (the front end) shares a
// guest's memory and the rings of one virtual device over a Unix socket, and the gateway then serves that device
// directly. "The protocol" refers to QEMU's docs/interop/vhost-user.rst, and "virtio 1.2" to the Virtual I/O
// Device specification, version 1.2.
//
//	front end                 session                        Device, such as NIC
//	messages ---- socket ---> memory, rings, eventfds
//	                          all rings are set up   ------> Start(rings)
//	guest                     Ring
//	kick ------- eventfd ---> Wait                   ------> Do: reads or fills the guest's buffers
//	interrupt <- eventfd ----                        <------ buffers that Do has completed
//	                          a ring is stopped      ------> Stop()
//
// A Backend serves one front end at a time, and disconnects one that violates the protocol. If a guest corrupts a
// ring, all rings of its device stop until the front end restarts them, for example when the guest reboots. In
// both cases Status reports the cause, and nothing else is affected. Addresses, lengths, indexes and file
// descriptors are checked before use, and access to memory that the front end has withdrawn returns an error.
//
// Either side can restart. A Backend waits for the next front end, and a restarted back end resumes at the index
// of the guest's used ring.
//
// Limits: a device has one queue per direction. Packed rings, in-band notifications, an IOMMU and migration are
// not supported. Guest memory must be on tmpfs (memfd_create(2) or /dev/shm) or hugetlbfs. The host must be
// little-endian and run Linux 5.8 or later. A NIC with a configured MAC address or MTU offers the CONFIG protocol
// feature, through which crosvm reads them. QEMU does not use that feature for NICs and warns about it at each
// start, but works normally.
package vhostuser
