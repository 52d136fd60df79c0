package tunnel

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/netip"

	"github.com/quic-go/quic-go"

	"sheaf/tunnel/identity"
	"sheaf/tunnel/internal/socket"
	"sheaf/tunnel/peering"
)

// ErrNoEnrolment reports that a listener has no [EnrolHandler].
// Like [ErrWrongKey] it arises before the listener has proved its key, so a captive portal can
// cause it too, and a later attempt may succeed.
var ErrNoEnrolment = errors.New("tunnel: the gateway there does not accept enrolments")

// An Enrolment is the client's side of a request to a listener that does not know its key.
type Enrolment struct {
	Key      Key
	Endpoint string      // Endpoint is the listener's host:port.
	Listener Fingerprint // The request is sent only to the owner of this key.
	Network  Network     // The default is the host's network.
}

// An EnrolReply is the result of [Enrolment.Exchange].
type EnrolReply struct {
	Message []byte // It is owned by the caller.
	Carrier Carrier
	From    netip.AddrPort
}

// Exchange sends a request and returns the first reply. It tries QUIC and TLS once at each of
// the endpoint's addresses. The attempts overlap, as in RFC 8305, so the listener may get the
// request more than once. If all fail, the error wraps each attempt's error.
func (e Enrolment) Exchange(ctx context.Context, request []byte) (EnrolReply, error) {
	cfg, err := Config{Key: e.Key, Network: e.Network}.withDefaults()
	if err = cmp.Or(err, cfg.checkPeers(), peering.CheckAddress(e.Endpoint, false)); err != nil {
		return EnrolReply{}, err
	}

	id, err := identity.New(e.Key)
	if err != nil {
		return EnrolReply{}, err
	}

	listener := PeerConfig{Fingerprints: []Fingerprint{e.Listener}}
	checkListener := func(key Fingerprint) error { return checkKey(&listener, key) }
	x := exchange{
		cfg: cfg, tls: enrolTLS(id, checkListener), meter: socket.NewMeter(), account: new(socket.Account),
		dialogue: enrolRequest(request),
	}
	return x.run(ctx, e.Endpoint)
}

// An enrolRequest is the dialogue of an enrolment. It is borrowed until the exchange ends.
type enrolRequest []byte

func (r enrolRequest) overQUIC(_ context.Context, conn *quic.Conn) ([]byte, error) {
	stream, err := conn.OpenStream()
	if err != nil {
		return nil, err
	}
	return r.ask(stream)
}

func (r enrolRequest) overTLS(conn *tls.Conn) ([]byte, error) { return r.ask(conn) }

func (r enrolRequest) ask(stream io.ReadWriter) ([]byte, error) {
	if err := writeEnrolMessage(stream, r); err != nil {
		return nil, err
	}
	return readEnrolMessage(stream)
}

func (enrolRequest) explain(err error, own Fingerprint) error {
	if errors.Is(dialError(err, own), ReasonVersion) {
		return ErrNoEnrolment
	}
	return err
}
