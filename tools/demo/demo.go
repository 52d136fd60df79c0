package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/internal/testbed/netem"
	"sheaf/tunnel"
)

// Config says what to show. The zero value of a field is its default.
type Config struct {
	Subscribers int           // 100
	Publishers  int           // 20
	Interval    time.Duration // between the messages of a publisher; 1 s
	For         time.Duration // how long to publish; 15 s
	Progress    func(Figures) // called each second

	// Timeout limits each wait for the tunnel, for an answer and for the next delivery. The default is 15 s.
	Timeout time.Duration

	// Site puts the subscribers beside the broker and publishes at QoS 0, over gateways with the
	// metered profile. The figures then leave out the clients' connection set-up.
	Site bool
	// Split is the [split] table of the clients' gateway, with its header. Empty means packet mode.
	Split string
}

// Figures are where the demo is.
type Figures struct {
	Elapsed   time.Duration
	Published uint64
	Delivered uint64 // to subscribers, right and in their turn
	Wrong     uint64 // twice, out of order, or not what was sent
	Plain     uint64 // bytes of the IP packets that went in, both ways
	Crossed   uint64 // bytes of the IP packets on the link, both ways, carrier and its acknowledgements included
	Setup     uint64 // Setup counts the link bytes of tunnel set-up, which Crossed excludes.
	Packets   uint64 // Packets counts all IP packets on the link.
	InPackets uint64 // of the IP packets that went in
	Split     uint64 // Split counts the connections that the gateways opened in split mode.
}

// errAbandoned ends a run whose figures are not needed, so it does not wait for the messages that are under way.
var errAbandoned = errors.New("another part of the demo has failed")

// Run runs the demo and returns the figures at its end. Ending ctx ends the
// publishing early. The error says what could not be set up or went wrong.
func Run(ctx context.Context, cfg Config) (Figures, error) {
	cfg = cfg.withDefaults()
	dir, err := makeDir()
	if err != nil {
		return Figures{}, err
	}
	defer os.RemoveAll(dir)
	d := &demo{cfg: cfg, dir: dir, begin: time.Now()}
	defer d.close()
	if err := d.setUp(ctx); err != nil {
		return Figures{}, err
	}
	return d.run(ctx)
}

// makeDir creates the directory of the keys and the clients' socket.
func makeDir() (string, error) {
	// A socket's path has at most 103 bytes on macOS, of which the demo's own names take 32.
	const maxParent = 71

	parent := os.TempDir()
	if len(parent) > maxParent {
		parent = "/tmp"
	}
	return os.MkdirTemp(parent, "sheaf-demo-")
}

// run waits for the tunnel, sends the messages through it, and checks what has arrived.
func (d *demo) run(ctx context.Context) (Figures, error) {
	cfg := d.cfg
	if err := d.waitUp(ctx); err != nil {
		return Figures{}, d.explain(err)
	}
	defer d.fleet.close() // The figures leave out the disconnections.
	if err := d.play(ctx); err != nil {
		return d.figures(), d.explain(err)
	}
	f := d.figures()
	if want := f.Published * uint64(cfg.Subscribers); f.Wrong > 0 || f.Delivered != want {
		return f, fmt.Errorf("%d of %d deliveries were correct, %d wrong", f.Delivered, want, f.Wrong)
	}
	if cfg.Split != "" && f.Split == 0 {
		return f, errors.New("the gateways did not use split mode")
	}
	return f, nil
}

func (c Config) withDefaults() Config {
	if c.Subscribers == 0 {
		c.Subscribers = 100
	}
	if c.Publishers == 0 {
		c.Publishers = 20
	}
	if c.Interval == 0 {
		c.Interval = time.Second
	}
	if c.For == 0 {
		c.For = 15 * time.Second
	}
	if c.Timeout == 0 {
		c.Timeout = timeout
	}
	return c
}

// A demo is a demo under way.
type demo struct {
	cfg     Config
	dir     string
	begin   time.Time
	broker  *broker
	relay   *netem.Relay
	ends    [2]*engine.Gateway // beside the clients, beside the broker
	logs    [2]lastLine        // logs holds the last warning of each of the ends.
	stop    context.CancelFunc
	running sync.WaitGroup
	fleet   fleet
	before  Figures // before holds the link's counts that the figures leave out.
}

const (
	brokerAddress = "10.2.0.10:1883"
	clientAddress = "10.99.0.1"
)

func (d *demo) setUp(ctx context.Context) (err error) {
	if d.broker, err = startBroker("127.0.0.1:0"); err != nil {
		return fmt.Errorf("broker: %w", err)
	}
	var prints [2]tunnel.Fingerprint
	keys := [2]string{filepath.Join(d.dir, "clients.key"), filepath.Join(d.dir, "broker.key")}
	for i, path := range keys {
		key, err := tunnel.GenerateKey()
		if err == nil {
			err = key.Save(path)
		}
		if err != nil {
			return err
		}
		prints[i] = key.Fingerprint()
	}
	run, stop := context.WithCancel(context.WithoutCancel(ctx))
	d.stop = stop
	profile := "default"
	hubSplit := ""
	if d.cfg.Site {
		profile = "metered"
	}
	if d.cfg.Split != "" {
		hubSplit = "[split]"
	}
	err = d.start(run, 1, fmt.Sprintf(`
key = %q
control = "off"
profile = %q
listen = "127.0.0.1:0"
carrier = ["quic"]
[[peer]]
name = "clients"
fingerprint = %q
allowed = [%q]
[terminate]
prefixes = ["10.2.0.0/24"]
map = { %q = %q }
%s
`, keys[1], profile, prints[0], clientAddress, brokerAddress, d.broker.listener.Addr(), hubSplit))
	if err != nil {
		return err
	}
	if d.relay, err = netem.NewRelay(netip.MustParseAddrPort("127.0.0.1:0"),
		d.ends[1].Addr(), netem.Link{}, netem.Link{}); err != nil {
		return fmt.Errorf("relay: %w", err)
	}
	return d.start(run, 0, fmt.Sprintf(`
key = %q
control = "off"
profile = %q
carrier = ["quic"]
address = [%q]
[[peer]]
name = "broker"
fingerprint = %q
endpoint = %q
allowed = ["10.2.0.0/24"]
[[forward]]
from = "unix:%s"
to = %q
%s
`, keys[0], profile, clientAddress, prints[1], d.relay.Addr(), d.socket(), brokerAddress, d.cfg.Split))
}

// socket is the path of the socket that the clients connect to.
func (d *demo) socket() string { return filepath.Join(d.dir, "mqtt.sock") }

func (d *demo) start(ctx context.Context, i int, text string) error {
	cfg, err := config.Parse([]byte(text))
	if err != nil {
		return err
	}
	log := slog.New(slog.NewTextHandler(&d.logs[i], &slog.HandlerOptions{Level: slog.LevelWarn}))
	g, err := engine.New(cfg, log)
	if err != nil {
		return err
	}
	d.ends[i] = g
	d.running.Go(func() {
		if err := g.Run(ctx); err != nil {
			log.Error("the gateway has stopped", "err", err)
		}
	})
	return nil
}

func (d *demo) waitUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, d.cfg.Timeout, fmt.Errorf("no answer in %v", d.cfg.Timeout))
	defer cancel()
	for {
		up := true
		for _, g := range d.ends {
			for _, p := range g.Status().Peers {
				for _, l := range p.Lanes {
					up = up && l.Up
				}
			}
		}
		if up && d.listening() {
			return nil
		}
		select {
		case <-ctx.Done():
			if up {
				return fmt.Errorf("connecting to the broker over TCP on loopback: %w", context.Cause(ctx))
			}
			return fmt.Errorf("the gateways did not connect: %w", context.Cause(ctx))
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// listening reports whether the clients' socket accepts connections. The gateway creates it once the
// broker has answered, and the file appears a moment before it listens.
func (d *demo) listening() bool {
	c, err := net.Dial("unix", d.socket())
	if err == nil {
		c.Close()
	}
	return err == nil
}

// play has the clients at it, and tells of it each second.
func (d *demo) play(ctx context.Context) error {
	tunnelled := func() (net.Conn, error) { return net.Dial("unix", d.socket()) }
	d.fleet = fleet{cfg: d.cfg, qos: 1, dialPublisher: tunnelled, dialSubscriber: tunnelled}
	if d.cfg.Site {
		d.fleet.qos = 0
		d.fleet.dialSubscriber = func() (net.Conn, error) { return net.Dial("tcp", d.broker.listener.Addr().String()) }
	}
	if err := d.fleet.connect(ctx); err != nil {
		return fmt.Errorf("clients: %w", err)
	}
	if d.cfg.Site {
		d.before = d.figures()
	}
	d.begin = time.Now()
	publishing, cancel := context.WithTimeout(ctx, d.cfg.For)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- d.fleet.publish(publishing) }()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			if d.cfg.Progress != nil {
				d.cfg.Progress(d.figures())
			}
		case err := <-done:
			if err != nil {
				return err
			}
			return d.fleet.settle(ctx)
		}
	}
}

// figures returns where the demo is.
func (d *demo) figures() Figures {
	f := Figures{
		Elapsed: time.Since(d.begin), Published: d.fleet.published.Load(),
		Delivered: d.fleet.delivered.Load(), Wrong: d.fleet.wrong.Load(),
	}
	for _, g := range d.ends {
		if g == nil {
			continue
		}
		for _, p := range g.Status().Peers {
			f.Plain += p.Sent.Bytes
			f.Setup += p.Sent.Link.Handshakes
			f.InPackets += p.Sent.Packets
			if p.Split != nil {
				f.Split += p.Split.Opened
			}
		}
	}
	if d.relay != nil {
		f.Crossed = d.relay.Bytes.Load()
		f.Crossed -= min(f.Setup, f.Crossed)
		f.Packets = d.relay.Packets.Load()
	}
	f.Plain -= d.before.Plain
	f.InPackets -= d.before.InPackets
	f.Packets -= d.before.Packets
	f.Crossed -= min(d.before.Crossed, f.Crossed)
	return f
}

func (d *demo) close() {
	if d.stop != nil {
		d.stop()
	}
	d.running.Wait()
	for _, g := range d.ends {
		if g != nil {
			_ = g.Close()
		}
	}
	if d.relay != nil {
		d.relay.Close()
	}
	if d.broker != nil {
		d.broker.close()
	}
}
