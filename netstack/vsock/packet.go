//go:build linux && !slim

package vsock

import "encoding/binary"

// headerLen is the length of struct virtio_vsock_hdr (virtio 1.2 section 5.10.6), in bytes.
const headerLen = 44

// typeStream is the packet type of stream sockets (section 5.10.6).
const typeStream = 1

// These are the values of a packet's op field (section 5.10.6).
const (
	opRequest       = 1 // opens a stream
	opResponse      = 2 // accepts an opRequest
	opReset         = 3 // refuses or aborts a stream, or confirms its full shutdown
	opShutdown      = 4 // closes one or both directions
	opData          = 5 // carries payload (VIRTIO_VSOCK_OP_RW)
	opCreditUpdate  = 6 // carries only the credit fields, which every header has
	opCreditRequest = 7 // asks for an opCreditUpdate
)

// These are the flags of opShutdown (section 5.10.6.5). Once set, a flag stays set.
const (
	noReceive = 1 << 0
	noSend    = 1 << 1
	noMore    = noReceive | noSend
)

// A header is a decoded struct virtio_vsock_hdr.
type header struct {
	srcCID, dstCID   uint64
	srcPort, dstPort uint32
	length           uint32 // the payload length
	kind             uint16 // the socket type; only typeStream is supported
	op               uint16
	flags            uint32
	alloc            uint32 // buf_alloc: the size of the sender's receive buffer
	forwarded        uint32 // fwd_cnt: the bytes consumed from that buffer so far, modulo 2^32
}

// put writes the header into b.
func (h *header) put(b *[headerLen]byte) {
	binary.LittleEndian.PutUint64(b[0:], h.srcCID)
	binary.LittleEndian.PutUint64(b[8:], h.dstCID)
	binary.LittleEndian.PutUint32(b[16:], h.srcPort)
	binary.LittleEndian.PutUint32(b[20:], h.dstPort)
	binary.LittleEndian.PutUint32(b[24:], h.length)
	binary.LittleEndian.PutUint16(b[28:], h.kind)
	binary.LittleEndian.PutUint16(b[30:], h.op)
	binary.LittleEndian.PutUint32(b[32:], h.flags)
	binary.LittleEndian.PutUint32(b[36:], h.alloc)
	binary.LittleEndian.PutUint32(b[40:], h.forwarded)
}

// parseHeader is the inverse of put.
func parseHeader(b *[headerLen]byte) header {
	return header{
		srcCID:    binary.LittleEndian.Uint64(b[0:]),
		dstCID:    binary.LittleEndian.Uint64(b[8:]),
		srcPort:   binary.LittleEndian.Uint32(b[16:]),
		dstPort:   binary.LittleEndian.Uint32(b[20:]),
		length:    binary.LittleEndian.Uint32(b[24:]),
		kind:      binary.LittleEndian.Uint16(b[28:]),
		op:        binary.LittleEndian.Uint16(b[30:]),
		flags:     binary.LittleEndian.Uint32(b[32:]),
		alloc:     binary.LittleEndian.Uint32(b[36:]),
		forwarded: binary.LittleEndian.Uint32(b[40:]),
	}
}
