package tunnel

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"sheaf/tunnel/internal/addrbook"
	"sheaf/tunnel/internal/admission"
	"sheaf/tunnel/internal/identity"
	"sheaf/tunnel/internal/quicmon"
	"sheaf/tunnel/internal/socket"
)

// ErrNoEnrolment reports that a listener has no [EnrolHandler], or is too old to have one.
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
	if err = cmp.Or(err, cfg.checkPeers(), checkAddress(e.Endpoint, false)); err != nil {
		return EnrolReply{}, err
	}
	id, err := identity.New(e.Key)
	if err != nil {
		return EnrolReply{}, err
	}
	resolver, ok := cfg.Network.(addrbook.Resolver)
	if !ok {
		resolver = net.DefaultResolver
	}
	endpoint := addrbook.NewEndpoint(e.Endpoint, addrbook.Entry{})
	if _, err := endpoint.Resolve(ctx, resolver); err != nil {
		return EnrolReply{}, err
	}
	listener := PeerConfig{Fingerprints: []Fingerprint{e.Listener}}
	d := enrolDialer{cfg, enrolTLS(id, listener.checkKey), socket.NewLedger(), request}
	return d.race(ctx, endpoint.Addresses())
}

// An enrolDialer holds what the attempts of one exchange share.
type enrolDialer struct {
	cfg     Config
	tls     *tls.Config
	ledger  *socket.Ledger
	request []byte // It is borrowed until the exchange ends.
}

// race starts the attempts one after the other, and stops them all at the first reply.
func (d *enrolDialer) race(ctx context.Context, addresses []netip.AddrPort) (EnrolReply, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var attempts sync.WaitGroup
	errs := make([]error, len(addresses)*len(d.cfg.Carriers))
	replies := make(chan EnrolReply, len(errs))
	for i := 0; i < len(errs) && ctx.Err() == nil; i++ {
		to, carrier := addresses[i/len(d.cfg.Carriers)], d.cfg.Carriers[i%len(d.cfg.Carriers)]
		next, ended := time.NewTimer(d.cfg.FallbackDelay), make(chan struct{})
		attempts.Go(func() {
			defer close(ended)
			// An attempt that makes progress keeps a slow link to itself.
			message, err := d.attempt(ctx, carrier, to, func() { next.Reset(d.cfg.DialTimeout) })
			if err != nil {
				errs[i] = fmt.Errorf("%v to %v: %w", carrier, to, err)
				return
			}
			replies <- EnrolReply{message, carrier, to}
			cancel()
		})
		select {
		case <-next.C:
		case <-ended:
		}
	}
	attempts.Wait()
	if len(replies) == 0 {
		return EnrolReply{}, cmp.Or(errors.Join(errs...), ctx.Err())
	}
	return <-replies, nil
}

// attempt makes the exchange over one transport. It calls progress when the listener is heard.
func (d *enrolDialer) attempt(ctx context.Context, carrier Carrier, to netip.AddrPort, progress func()) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, admission.HandshakeTimeout)
	defer cancel()
	silence := time.AfterFunc(d.cfg.DialTimeout, cancel)
	defer silence.Stop()
	exchange := d.overTLS
	if carrier == QUIC {
		exchange = d.overQUIC
	}
	reply, err := exchange(ctx, to, func() {
		// After repeated losses a transport backs off so far that a new attempt is faster. This
		// leaves time for the largest reply and a retransmission on the worst supported link.
		silence.Reset(3 * d.cfg.DialTimeout)
		progress()
	})
	switch {
	case err == nil:
		return reply, nil
	case ctx.Err() != nil:
		return nil, errNoAnswer
	case errors.Is(dialError(err, d.cfg.Key.Fingerprint()), ReasonVersion):
		return nil, ErrNoEnrolment
	}
	return nil, err
}

func (d *enrolDialer) overQUIC(ctx context.Context, to netip.AddrPort, progress func()) ([]byte, error) {
	udp, err := socket.OpenUDP(d.cfg.Network, to, socket.UDPConfig{Ledger: d.ledger, Account: new(socket.Account)})
	if err != nil {
		return nil, err
	}
	defer udp.Close()
	transport := &quic.Transport{Conn: udp}
	defer transport.Close()
	monitor := quicmon.New(udp, to)
	monitor.Report(func(events quicmon.Events) {
		if events&quicmon.Advanced != 0 {
			progress()
		}
	})
	conn, err := transport.Dial(ctx, net.UDPAddrFromAddrPort(to), d.tls, quicConfig(monitor))
	if err != nil {
		return nil, err
	}
	disconnect := func() { conn.CloseWithError(quic.ApplicationErrorCode(ReasonClosed), "") }
	defer disconnect()
	defer context.AfterFunc(ctx, disconnect)()
	stream, err := conn.OpenStream()
	if err != nil {
		return nil, err
	}
	return d.ask(stream)
}

func (d *enrolDialer) overTLS(ctx context.Context, to netip.AddrPort, progress func()) ([]byte, error) {
	conn, err := d.ledger.DialTCP(ctx, d.cfg.Network, to, new(socket.Account))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, conn.Reset)()
	progress()
	return d.ask(tls.Client(&progressConn{conn, progress}, d.tls))
}

func (d *enrolDialer) ask(stream io.ReadWriter) ([]byte, error) {
	if err := writeEnrolMessage(stream, d.request); err != nil {
		return nil, err
	}
	return readEnrolMessage(stream)
}
