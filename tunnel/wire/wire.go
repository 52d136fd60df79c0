// Package wire keeps the former import path of the wire format working. Its names refer to the
// current format, not to version 1.
//
// This package is kept public for compatibility. Package sheaf lists those meant for other programs.
//
// Deprecated: Use [sheaf/engine/wire] for frames and [sheaf/engine/aggregate/model] for the
// compression models.
package wire

import (
	"sheaf/engine/aggregate/model"
	"sheaf/engine/wire"
)

// These types have moved.
type (
	Coding  = wire.Coding
	Frame   = wire.Frame
	Hello   = wire.Hello
	Limits  = wire.Limits
	Bit     = model.Bit
	Body    = model.Body
	Coder   = model.Coder
	Column  = model.Column
	Int     = model.Int
	Members = model.Members
	Text    = model.Text
)

// These constants have moved.
const (
	HelloLen    = wire.HelloLen
	MaxBodies   = wire.MaxBodies
	MaxBytes    = wire.MaxBytes
	MaxCoding   = wire.MaxCoding
	MaxFlows    = wire.MaxFlows
	MaxFrame    = wire.MaxFrame
	MaxPacket   = wire.MaxPacket
	MaxPackets  = wire.MaxPackets
	MaxSlots    = wire.MaxTemplates
	Version     = wire.Version
	MaxLiterals = model.MaxLiterals
)

// These variables have moved.
var (
	DefaultLimits = wire.DefaultLimits
	ErrFrame      = wire.ErrFrame
	ErrHello      = wire.ErrHello
	ErrShort      = wire.ErrShort
	ErrBody       = model.ErrBody
)

// AppendFrame calls [wire.AppendFrame].
func AppendFrame(dst []byte, f Frame) []byte { return wire.AppendFrame(dst, f) }

// AppendHello calls [wire.AppendHello].
func AppendHello(dst []byte, h Hello) []byte { return wire.AppendHello(dst, h) }

// ParseFrame calls [wire.ParseFrame].
func ParseFrame(b []byte) (Frame, int, error) { return wire.ParseFrame(b) }

// ParseHello calls [wire.ParseHello].
func ParseHello(b []byte) (Hello, int, error) { return wire.ParseHello(b) }

// Negotiate calls [wire.Negotiate].
func Negotiate(a, b Hello) (uint8, Limits, error) { return wire.Negotiate(a, b) }

// Noise calls [model.Noise].
func Noise(b []byte) bool { return model.Noise(b) }

// Digest adds a packet's CRC-32C to sum, as [wire.Digest.Add] does for the first packet of a flow.
func Digest(sum uint32, packet []byte) uint32 {
	d := wire.Digest(sum)
	d.Add(0, packet)
	return uint32(d)
}
