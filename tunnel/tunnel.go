package tunnel

import (
	"context"
	"crypto/rand"
	"net"
	"sync"
	"sync/atomic"

	"sheaf/tunnel/identity"
	"sheaf/tunnel/internal/addrbook"
	"sheaf/tunnel/internal/admission"
	"sheaf/tunnel/internal/socket"
	"sheaf/tunnel/registry"
)

// A Tunnel is this gateway's end of the lanes to all of its peers.
type Tunnel struct {
	cfg      Config  // Its Key and Peers are the initial ones.
	instance [8]byte // It distinguishes this run of the gateway from earlier ones.
	meter    *socket.Meter
	book     *addrbook.Book

	reloading sync.Mutex // It serialises changes to identity and peers.
	identity  atomic.Pointer[identity.Identity]
	metered   bool // It replaces cfg.Metered, and reloading guards it.
	peers     Registry
	keyring   *admission.Keyring
	started   chan struct{} // Start closes it.

	dialable, connected subset
	isRestarting        atomic.Bool

	udp        quicListener // It is nil unless the tunnel listens for QUIC.
	tcp        TCPListener  // It is nil unless the tunnel listens on TCP.
	handshakes map[Carrier]*admission.Table
	shedder    *admission.Shedder
	enrolments *admission.Table
	networks   admission.Networks
	refusals   admission.Refusals

	ctx      context.Context // It ends when the tunnel closes.
	cancel   context.CancelFunc
	spawning sync.Mutex // It orders spawn against cancel.
	wg       sync.WaitGroup
}

// New checks the configuration, binds the sockets and starts listening. A peer is dialed once
// a lane is requested. The error matches [ErrConfig], [ErrAddress], [ErrInUse] or [ErrListen].
func New(cfg Config) (*Tunnel, error) {
	cfg, err := cfg.withDefaults()
	if err == nil {
		err = cfg.checkPeers()
	}
	if err != nil {
		return nil, err
	}

	t := &Tunnel{
		cfg:        cfg,
		metered:    cfg.Metered,
		meter:      socket.NewMeter(),
		book:       addrbook.Open(cfg.StateFile, cfg.Logger),
		handshakes: map[Carrier]*admission.Table{},
	}
	t.peers = cfg.Registry
	if t.peers == nil {
		t.peers = new(registry.Registry[Fingerprint, *Peer])
	}

	t.keyring = admission.NewKeyring()
	t.started = make(chan struct{})
	t.refusals.Log = cfg.Logger
	for _, c := range cfg.Carriers {
		t.handshakes[c] = admission.NewTable(admission.DefaultLimits, t.peers.Len)
	}
	t.shedder = admission.NewShedder()
	t.enrolments = admission.NewTable(enrolLimits, t.peers.Len)

	rand.Read(t.instance[:])
	t.ctx, t.cancel = context.WithCancel(context.Background())

	if cfg.Listen != "" {
		err = t.listen()
	}
	if err == nil {
		err = t.Reload(cfg.Key, cfg.Peers)
	}
	if err == nil && !cfg.Paused {
		err = t.Start()
	}
	if err != nil {
		t.Close()
		return nil, err
	}

	t.spawn(func() { t.book.Run(t.ctx, func(name string) bool { return t.Peer(name) != nil }) })
	if cfg.allows(Plain) {
		cfg.Logger.Warn(
			"the plain transport is in use: nothing is encrypted and peers are not authenticated; use it only inside another VPN")
	}
	return t, nil
}

// Start ends [Config.Paused]. It does nothing if the tunnel has already started or closed.
func (t *Tunnel) Start() error {
	t.reloading.Lock()
	defer t.reloading.Unlock()

	if t.isStarted() || t.ctx.Err() != nil {
		return nil
	}

	if t.udp != nil {
		if err := t.udp.start(t.identity.Load()); err != nil {
			return err
		}
		t.spawn(t.udp.answerSignals)
	}
	if t.tcp != nil {
		t.spawn(t.acceptTCP)
	}

	close(t.started)
	return nil
}

func (t *Tunnel) isStarted() bool {
	select {
	case <-t.started:
		return true
	default:
		return false
	}
}

// Addr returns the listening address, which is UDP's if QUIC is allowed, or nil.
func (t *Tunnel) Addr() net.Addr {
	switch {
	case t.udp != nil:
		return t.udp.addr()
	case t.tcp != nil:
		return t.tcp.Addr()
	}
	return nil
}

// Fingerprint returns the fingerprint of this gateway's key.
func (t *Tunnel) Fingerprint() Fingerprint { return t.identity.Load().Fingerprint }

// Close ends all lanes and connections, notifies the peers, closes the sockets and waits for
// every goroutine. Blocked calls return errors that match [ErrClosed]. It may be called twice.
func (t *Tunnel) Close() error {
	defer t.wg.Wait()
	t.reloading.Lock()
	defer t.reloading.Unlock()

	if t.ctx.Err() != nil {
		return nil
	}

	if t.tcp != nil {
		t.tcp.Close()
	}

	// The peers close before the UDP socket does, because their QUIC connections send the reason through it.
	var peers sync.WaitGroup
	for _, p := range t.peers.All() {
		peers.Go(func() { p.close(t.goodbye()) })
	}
	peers.Wait()

	t.spawning.Lock()
	t.cancel()
	t.spawning.Unlock()

	if t.udp != nil {
		t.udp.close()
	}
	return nil
}

// spawn runs f in a goroutine that Close waits for, unless the tunnel has closed.
func (t *Tunnel) spawn(f func()) {
	t.spawning.Lock()
	defer t.spawning.Unlock()
	if t.ctx.Err() == nil {
		t.wg.Go(f)
	}
}
