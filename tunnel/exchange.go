package tunnel

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"sheaf/tunnel/internal/addrbook"
	"sheaf/tunnel/internal/admission"
	"sheaf/tunnel/internal/quicmon"
	"sheaf/tunnel/internal/socket"
)

// An exchange connects to a listener for one dialogue, and opens no lane.
type exchange struct {
	cfg      Config
	tls      *tls.Config
	meter    *socket.Meter
	account  *socket.Account
	dialogue dialogue
}

// A dialogue is what an exchange does on its connection. The result is the listener's reply.
type dialogue interface {
	overQUIC(context.Context, *quic.Conn) ([]byte, error)
	overTLS(*tls.Conn) ([]byte, error)
	// explain says what the error of an attempt means for a client with the key own.
	explain(err error, own Fingerprint) error
}

// run resolves an endpoint, and tries each transport once at each of its addresses.
func (x *exchange) run(ctx context.Context, hostPort string) (EnrolReply, error) {
	resolver, ok := x.cfg.Network.(addrbook.Resolver)
	if !ok {
		resolver = net.DefaultResolver
	}

	endpoint := addrbook.NewEndpoint(hostPort, addrbook.Entry{})
	if _, err := endpoint.Resolve(ctx, resolver); err != nil {
		return EnrolReply{}, err
	}
	return x.race(ctx, endpoint.Addresses())
}

// race starts the attempts one after the other, and stops them all at the first reply.
func (x *exchange) race(ctx context.Context, addresses []netip.AddrPort) (EnrolReply, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var attempts sync.WaitGroup
	errs := make([]error, len(addresses)*len(x.cfg.Carriers))
	replies := make(chan EnrolReply, len(errs))

	for i := 0; i < len(errs) && ctx.Err() == nil; i++ {
		to := addresses[i/len(x.cfg.Carriers)]
		carrier := x.cfg.Carriers[i%len(x.cfg.Carriers)]
		next := time.NewTimer(x.cfg.FallbackDelay)
		ended := make(chan struct{})
		attempts.Go(func() {
			defer close(ended)
			// Delay the next attempt while this one progresses, so that they do not
			// compete for a slow link.
			message, err := x.attempt(ctx, carrier, to, func() { next.Reset(x.cfg.DialTimeout) })
			if err != nil {
				errs[i] = fmt.Errorf("%v to %v: %w", carrier, to, err)
				if _, deferred := errors.AsType[*Deferral](err); deferred {
					cancel() // Over TLS the listener would say so only when a lane is opened.
				}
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

// attempt makes the exchange over one transport. It calls progress when the
// listener responds.
func (x *exchange) attempt(ctx context.Context, carrier Carrier, to netip.AddrPort, progress func()) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, admission.HandshakeTimeout)
	defer cancel()
	silence := time.AfterFunc(x.cfg.DialTimeout, cancel)
	defer silence.Stop()

	dial := x.overTLS
	if carrier == QUIC {
		dial = x.overQUIC
	}
	reply, err := dial(ctx, to, func() {
		// After repeated losses a transport backs off so far that a new attempt is faster. This
		// leaves time for the largest reply and a retransmission on the worst supported link.
		silence.Reset(3 * x.cfg.DialTimeout)
		progress()
	})

	switch {
	case err == nil:
		return reply, nil
	case ctx.Err() != nil:
		return nil, errNoAnswer
	}
	return nil, x.dialogue.explain(err, x.cfg.Key.Fingerprint())
}

func (x *exchange) overQUIC(ctx context.Context, to netip.AddrPort, progress func()) ([]byte, error) {
	udp, err := socket.OpenUDP(x.cfg.Network, to, socket.UDPConfig{Meter: x.meter, Account: x.account})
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

	conf := quicConfig(monitor)
	conf.MaxIncomingUniStreams = 1 // It carries the listener's welcome.
	conn, err := transport.Dial(ctx, net.UDPAddrFromAddrPort(to), x.tls, conf)
	if err != nil {
		return nil, err
	}

	disconnect := func() { conn.CloseWithError(quic.ApplicationErrorCode(ReasonClosed), "") }
	defer disconnect()
	defer context.AfterFunc(ctx, disconnect)()

	return x.dialogue.overQUIC(ctx, conn)
}

func (x *exchange) overTLS(ctx context.Context, to netip.AddrPort, progress func()) ([]byte, error) {
	conn, err := x.meter.DialTCP(ctx, x.cfg.Network, to, x.account)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, conn.Reset)()

	progress()
	return x.dialogue.overTLS(tls.Client(&progressConn{conn, progress}, x.tls))
}
