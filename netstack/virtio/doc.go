// Package virtio implements the device side of split virtqueues in the memory of an untrusted guest. It follows
// section 2.7 of the Virtual I/O Device specification, version 1.2 ("virtio 1.2"). A device, such as a NIC or a
// socket device, maps the guest's memory and wraps the mappings in a Memory. It then creates a Queue for each ring
// that the guest's driver has set up:
//
//	driver          Queue                          device
//	chain ------->  Take    copies the bytes out   parses its own copy
//	chain ------->  Give    copies the bytes in    <- frame
//	used  <-------  Publish once per batch         -> interrupt, if the driver wants one
//	kick  ------->  Arm     before waiting
//
// The guest can rewrite any byte of its memory at any time. Each field is therefore loaded once into a variable,
// and is checked and used only from there. No slice of guest memory leaves the package. If the guest breaks a
// rule, the Queue returns an error and its device stops, without affecting anything else. The work of a call is
// bounded by the ring's size plus the bytes that it copies.
//
// Limits: packed rings (section 2.8) and addresses behind an IOMMU are rejected. Each of a ring's three parts must
// lie within one memory region, while buffers and indirect tables may span adjacent regions. The host must be
// little-endian, like the rings.
package virtio
