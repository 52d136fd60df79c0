package tlsterm

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/credentials/brokercert"
	"sheaf/engine/tlsterm/keyless"
	"sheaf/engine/ways"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/memnet"
)

// A lateReload is a hub that has started with renewed files, while its broker still presents the older certificate.
type lateReload struct {
	*StandIn
	t              *testing.T
	dir            string
	ca             *certtest.CA
	older, renewed tls.Certificate
	site           Site
	host           *memnet.Host
	began          time.Time
	// stop ends the hub, and running has its rechecks.
	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup

	mu    sync.Mutex
	serve func(net.Conn)
	// dials has the minute of each recheck.
	dials []int
}

func runLateReload(t *testing.T, test func(*lateReload)) {
	synctest.Test(t, func(t *testing.T) {
		const address = "192.0.2.3:8883"
		r := &lateReload{t: t, dir: t.TempDir(), ca: certtest.NewCA(t, "CA"), began: time.Now()}
		r.older = r.issue()
		r.renewed = r.issue()
		var files brokercert.Files
		files.Certificate, files.PrivateKey = certtest.Write(t, r.dir, "broker", r.renewed)
		r.StandIn = NewStandIn(adopted, files, io.Discard, slog.New(slog.DiscardHandler))
		r.host = memnet.New().AddHost(memnet.HostConfig{Addr: netip.MustParseAddrPort(address).Addr()})
		listener, err := r.host.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		r.listen("", &tls.Config{Certificates: []tls.Certificate{r.older}})
		go r.accept(listener)
		r.ctx, r.stop = context.WithCancel(t.Context())
		defer r.running.Wait()
		defer r.stop()
		test(r)
	})
}

func (r *lateReload) issue() tls.Certificate {
	return r.ca.Issue(r.t, certtest.Leaf{Hosts: []string{adoptedName}, Until: time.Now().Add(24 * time.Hour)})
}

func (r *lateReload) accept(listener net.Listener) {
	for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
		r.mu.Lock()
		serve := r.serve
		r.mu.Unlock()
		go func() {
			defer c.Close()
			serve(c)
		}()
	}
}

func (r *lateReload) setServe(serve func(net.Conn)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.serve = serve
}

// listen makes the broker send a greeting, and then use the settings.
func (r *lateReload) listen(greeting string, cfg *tls.Config) {
	r.setServe(func(c net.Conn) {
		_, _ = io.WriteString(c, greeting)
		_, _ = io.Copy(io.Discard, tls.Server(c, cfg))
	})
}

func (r *lateReload) dial(ctx context.Context) (net.Conn, error) {
	r.mu.Lock()
	r.dials = append(r.dials, int(time.Since(r.began)/time.Minute))
	r.mu.Unlock()
	return r.host.DialContext(ctx, "tcp", "192.0.2.3:8883")
}

// connect returns a device's connection for which the broker has answered the hub with a certificate.
func (r *lateReload) connect(device byte, protocol string, presented tls.Certificate) *deviceConn {
	c := r.newDeviceConn(r.ctx, &Device{Address: netip.AddrFrom4([4]byte{10, 1, 0, device}), Site: &r.site, DialServer: r.dial})
	c.brokerConfig(&keyless.Offer{ServerName: adoptedName, Protocols: []string{protocol}, HasTLS13: true})
	if _, err := c.learn(&tls.ConnectionState{PeerCertificates: []*x509.Certificate{presented.Leaf}}); err != nil {
		c.serverFailed(err)
		c.take(ways.Encrypted, c.failure)
	}
	return c
}

// run polls as the hub does.
func (r *lateReload) run(length time.Duration) {
	for range length / PollInterval {
		time.Sleep(PollInterval)
		r.EndDetours()
		r.Recheck(r.ctx, &r.running)
		synctest.Wait()
	}
}

// want checks the minutes of all rechecks so far, and whether the hub has reset the connections.
func (r *lateReload) want(dials string, isReset bool, conns ...*deviceConn) {
	r.t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := fmt.Sprint(r.dials); got != dials {
		r.t.Errorf("the hub has dialled in the minutes %s, want %s", got, dials)
	}
	for _, c := range conns {
		if got := c.ctx.Err() != nil; got != isReset {
			r.t.Errorf("after %v, %v has been reset: %v", time.Since(r.began), c.device.Address, got)
		}
	}
}

func (r *lateReload) wantFault(isBlamed bool) {
	r.t.Helper()
	s, _ := r.Status()
	if isBlamed && !strings.Contains(s.Fault, "reload the broker") || !isBlamed && s.Fault != "" {
		r.t.Errorf("after %v, the fault is %q", time.Since(r.began), s.Fault)
	}
}

func TestLateReloadOfTheBrokerIsNoticed(t *testing.T) {
	for name, broker := range map[string]struct {
		greeting string
		cfg      *tls.Config
	}{
		"TLS 1.3":             {"", new(tls.Config)},
		"client certificates": {"", &tls.Config{MaxVersion: tls.VersionTLS12, ClientAuth: tls.RequireAnyClientCert}},
		"NATS":                {`INFO {"server_name":"` + strings.Repeat("x", 9000) + "\"}\r\n", new(tls.Config)},
	} {
		t.Run(name, func(t *testing.T) {
			runLateReload(t, func(r *lateReload) {
				first, second := r.connect(1, "mqtt", r.older), r.connect(2, "other", r.older)
				r.run(2 * time.Minute)
				r.want("[1]", false, first, second)
				r.wantFault(true)
				if counts := r.site.Ways(); len(counts) != 1 || !strings.Contains(counts[0].Cure, "reload the broker") {
					t.Errorf("the ways are %+v", counts)
				}

				broker.cfg.Certificates = []tls.Certificate{r.renewed}
				r.listen(broker.greeting, broker.cfg)
				r.run(time.Minute + testInterval + PollInterval)
				r.want("[1 3]", true, first, second)
				r.wantFault(false)
			})
		})
	}
}

// A reset after each pause would also find the reload, but would disturb devices that work.
func TestUnreloadedBrokerAndItsDevicesAreLeftAlone(t *testing.T) {
	runLateReload(t, func(r *lateReload) {
		var conns []*deviceConn
		for i := range byte(5) {
			conns = append(conns, r.connect(i, fmt.Sprint(i), r.older))
		}
		r.run(5 * time.Hour)
		r.want("[1 3 7 15 31 63 127 191 255]", false, conns...)
		r.wantFault(true)
		for _, c := range conns {
			c.end()
		}
		r.run(2 * time.Hour)
		r.want("[1 3 7 15 31 63 127 191 255]", true)
	})
}

func TestOnlyARenewalShortensThePauseBetweenRechecks(t *testing.T) {
	runLateReload(t, func(r *lateReload) {
		c := r.connect(1, "mqtt", r.older)
		r.run(8 * time.Minute)
		r.Retry()
		r.run(8 * time.Minute)
		certtest.Write(t, r.dir, "broker", r.issue())
		r.Poll()
		r.run(4 * time.Minute)
		r.want("[1 3 7 15 16 18]", false, c)
	})
}

func TestAnotherUnknownKeyResetsNoDevice(t *testing.T) {
	runLateReload(t, func(r *lateReload) {
		c := r.connect(1, "mqtt", r.older)
		r.listen("", &tls.Config{Certificates: []tls.Certificate{r.issue()}})
		r.run(4 * time.Minute)
		r.want("[1 3]", false, c)
		r.wantFault(true)
	})
}

func TestHandshakeForADeviceShowsTheReloadToo(t *testing.T) {
	runLateReload(t, func(r *lateReload) {
		r.connect(1, "mqtt", r.older).end()
		r.run(2 * time.Minute)
		r.connect(2, "other", r.renewed)
		r.wantFault(true) // The broker may have a certificate for each offer.
		r.connect(1, "mqtt", r.renewed)
		r.wantFault(false)

		c := r.connect(1, "mqtt", r.older) // The broker has been rolled back.
		r.run(5 * time.Minute)
		r.want("[3 5]", false, c)
		r.wantFault(true)
	})
}

func TestRecheckEndsInTimeAndWithTheHub(t *testing.T) {
	for want, isStopped := range map[time.Duration]bool{recheckTimeout: false, 0: true} {
		runLateReload(t, func(r *lateReload) {
			closed := make(chan struct{})
			r.setServe(func(c net.Conn) {
				_, _ = io.Copy(io.Discard, c)
				close(closed)
			})
			r.connect(1, "mqtt", r.older)
			r.run(obstacleTime)
			began := time.Now()
			if isStopped {
				time.Sleep(time.Second)
				began = time.Now()
				r.stop()
			}
			r.running.Wait()
			if took := time.Since(began); took != want {
				t.Errorf("the recheck of a silent broker has ended after %v, want %v", took, want)
			}
			<-closed
			r.wantFault(true)
		})
	}
}
