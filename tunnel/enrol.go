package tunnel

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net/netip"

	"github.com/quic-go/quic-go"

	"sheaf/tunnel/identity"
	"sheaf/tunnel/internal/admission"
	"sheaf/tunnel/internal/socket"
)

// An enrolment is one request and one reply between a listener and a client whose key it does
// not know yet. It shares the listener's port and handshake limits. It has its own application
// protocol, so it never reaches the code that accepts lanes. Each message follows its length as
// two big-endian bytes, on the TLS connection or on the client's first QUIC stream.
const (
	enrolALPN = "sheaf-enrol/1"
	// MaxEnrolMessage is the size of the largest enrolment request or reply in bytes.
	MaxEnrolMessage = 16 << 10
)

// enrolLimits bounds the enrolments that have finished their handshake. It is tighter than the
// bound on handshakes, because each of these clients can fill a QUIC receive window.
var enrolLimits = admission.Limits{Slots: 32, PerSource: 16}

// An EnrolHandler returns the reply to an enrolment request. The client has proven that it owns
// the key and receives packets at the address, and nothing else. The handler owns the request,
// and may be called concurrently.
type EnrolHandler func(from netip.Addr, key Fingerprint, request []byte) (reply []byte)

// enrolTLS returns the configuration for either end of an enrolment.
func enrolTLS(id *identity.Identity, verify func(Fingerprint) error) *tls.Config {
	conf := id.TLSConfig(func(cs tls.ConnectionState) error {
		key, err := identity.FingerprintFor(enrolALPN, cs)
		if err != nil {
			return err
		}
		return verify(key)
	})
	conf.NextProtos = []string{enrolALPN}
	return conf
}

// enrollingKey returns the client's key if a finished handshake is that of an enrolment.
func enrollingKey(cs tls.ConnectionState) (Fingerprint, bool) {
	key, err := identity.FingerprintFor(enrolALPN, cs)
	return key, err == nil
}

// answerEnrolment returns a configuration that accepts any key, or nil to refuse the protocol.
func (in *incoming) answerEnrolment() *tls.Config {
	if in.t.cfg.Enrol == nil {
		_ = in.refuse(fmt.Errorf("%w: it asks to enrol, and enrolment is not configured here", ErrUnknownPeer))
		return nil
	}
	return enrolTLS(in.identity, func(Fingerprint) error { return nil })
}

func serveEnrolmentQUIC(in *incoming, conn *quic.Conn, key Fingerprint) {
	defer in.admitEnrolment(func() { conn.CloseWithError(quic.ApplicationErrorCode(ReasonLimit), "") })()
	if s, err := conn.AcceptStream(conn.Context()); err == nil {
		in.serveEnrolment(s, key)
	}
}

func (in *incoming) serveEnrolmentTLS(conn *tls.Conn, key Fingerprint) error {
	if !in.table.Leave(in.entry, nil) {
		return admission.ErrBusy
	}
	defer in.admitEnrolment(func() { conn.NetConn().Close() })()
	in.serveEnrolment(conn, key)
	return nil
}

// admitEnrolment adds a connection to the table of enrolments. It calls
// disconnect when the connection is evicted, times out or is released.
func (in *incoming) admitEnrolment(disconnect func()) (release func()) {
	table := in.t.enrolments
	entry := in.t.networks.Classify(socket.IP(in.from), true)
	ctx, cancel := context.WithTimeout(in.t.ctx, admission.HandshakeTimeout)
	context.AfterFunc(ctx, disconnect)

	table.OnEvict(entry, cancel)
	if table.Enter(entry) != nil {
		cancel()
	}

	return func() {
		table.Leave(entry, nil)
		cancel()
	}
}

// serveEnrolment answers one request. It then waits for the client to close the connection,
// because closing it here would discard a reply that is still to be retransmitted.
func (in *incoming) serveEnrolment(stream io.ReadWriter, key Fingerprint) {
	request, err := readEnrolMessage(stream)
	if err == nil {
		err = writeEnrolMessage(stream, in.t.cfg.Enrol(socket.IP(in.from), key, request))
	}
	if err == nil {
		_, _ = stream.Read(make([]byte, 1))
	}
}

func checkEnrolSize(n int) error {
	if n > MaxEnrolMessage {
		return fmt.Errorf("%w: an enrolment message has %d bytes, and the limit is %d", ErrProtocol, n, MaxEnrolMessage)
	}
	return nil
}

func writeEnrolMessage(w io.Writer, message []byte) error {
	if err := checkEnrolSize(len(message)); err != nil {
		return err
	}
	_, err := w.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(message))), message...))
	return err
}

func readEnrolMessage(r io.Reader) ([]byte, error) {
	var n uint16
	if err := binary.Read(r, binary.BigEndian, &n); err != nil {
		return nil, err
	}
	if err := checkEnrolSize(int(n)); err != nil {
		return nil, err
	}

	message := make([]byte, n)
	_, err := io.ReadFull(r, message)
	return message, err
}
