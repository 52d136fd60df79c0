package dialogue

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"slices"

	"sheaf/engine/observe/reply"
	"sheaf/engine/ways"
	"sheaf/netstack/tlsproxy"
)

// This file distinguishes the programs at one address. It uses only fields that are the same on each of a program's
// connections. Client identifiers and passwords can change, so they are ignored.

// ProgramWith returns the program that has the given traits. It is never [ways.AnyProgram].
func ProgramWith(traits string) ways.Program {
	return ways.Program(crc32.ChecksumIEEE([]byte(traits)) | 1)
}

// ProgramOf returns the program that has sent a ClientHello. It ignores the list of extensions,
// which changes with session resumption.
func ProgramOf(h *tls.ClientHelloInfo) ways.Program {
	return ProgramWith(fmt.Sprint(h.ServerName, h.SupportedProtos,
		choices(h.SupportedVersions), choices(h.CipherSuites), choices(h.SupportedCurves), choices(h.SignatureSchemes)))
}

// choices returns a sorted copy of a list, without the GREASE values of RFC 8701.
func choices[T ~uint16](list []T) []T {
	return slices.DeleteFunc(slices.Sorted(slices.Values(list)), func(v T) bool { return v&0x0f0f == 0x0a0a })
}

// An opening buffers a client's first bytes until they identify its program.
type opening struct {
	program ways.Program
	bytes   []byte // bytes is owned.
}

// add takes further bytes, which are borrowed for the call.
func (o *opening) add(b []byte) {
	if o.program != ways.AnyProgram {
		return
	}
	o.bytes = appendUpTo(o.bytes, b, tlsproxy.MaxFirstFlight)
	o.program = identify(o.bytes)
	if o.program != ways.AnyProgram {
		o.bytes = nil
	}
}

// identify returns the program that begins its connections with b, or [ways.AnyProgram] if more bytes are needed.
func identify(b []byte) ways.Program {
	switch {
	case len(b) < MinGreetingLength:
		return ways.AnyProgram
	case b[0] == tlsproxy.HandshakeRecord:
		return identifyTLS(b)
	case GreetingOf(b[:MinGreetingLength]) == GreetingOpaque:
		return ProgramWith("another protocol")
	case reply.ProtocolOf(b) == reply.MQTT:
		return identifyMQTT(b)
	}
	return ProgramWith(string(b[:len("AMQP")]))
}

func identifyTLS(b []byte) (program ways.Program) {
	parser := &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		program = ProgramOf(hello)
		return nil, errors.ErrUnsupported
	}}
	err := tls.Server(flightConn{flight: bytes.NewReader(b)}, parser).Handshake()
	isCut := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if program != ways.AnyProgram || (isCut && len(b) < tlsproxy.MaxFirstFlight) {
		return program
	}
	return ProgramWith("a malformed ClientHello")
}

// A flightConn lets crypto/tls read a client's first flight, and discards the answer.
type flightConn struct {
	net.Conn
	flight io.Reader
}

func (c flightConn) Read(b []byte) (int, error)  { return c.flight.Read(b) }
func (c flightConn) Write(b []byte) (int, error) { return len(b), nil }
