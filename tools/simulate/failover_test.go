//go:build linux

package simulate

import (
	"io"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/internal/testbed/netem"
)

// A splitCluster is a cluster in split mode, with a host at the site and one behind the hubs.
type splitCluster struct {
	cluster
	device, broker *host
	route          atomic.Pointer[member] // route is the hub that gets the broker's packets.
}

func newSplitCluster(t *testing.T) *splitCluster {
	c := &splitCluster{t: t, delay: 20 * ms}
	var mu sync.Mutex
	line := netem.NewLine(t.Context(), rand.New(rand.NewPCG(0, 0)), maxInFlight)
	overLAN := func(m *member, packet []byte, deliver func([]byte)) {
		mu.Lock()
		defer mu.Unlock()
		if !m.lanDown.Load() {
			line.Send(lanLink, len(packet), func() { deliver(packet) })
		}
	}
	toGateway := func(m *member, packet []byte) { overLAN(m, packet, func(p []byte) { m.input <- p }) }
	c.device = newHost(func(p []byte) { toGateway(c.site, p) }, hostAddr(0, false))
	c.broker = newHost(func(p []byte) { toGateway(c.route.Load(), p) }, hostAddr(1, false))
	t.Cleanup(c.device.close)
	t.Cleanup(c.broker.close)
	c.toHosts = func(from *member, packet []byte) {
		to := c.broker
		if from == c.site {
			to = c.device
		}
		overLAN(from, slices.Clone(packet), to.receive)
	}
	c.start(config.ProfileDefault)
	c.route.Store(c.active())
	return c
}

// A broker publishes a client's will when its connection ends. If that follows the client's next CONNECT,
// a connected device is marked as offline.
func TestFailoverEndsOldConnectionsFirst(t *testing.T) {
	for name, test := range map[string]struct {
		convergence time.Duration // convergence is how long the broker's route lags behind the move.
		givesUp     bool          // The client resets its connection before the site has moved.
	}{
		"fast routers":    {},
		"slow routers":    {convergence: 12 * sec},
		"client gives up": {givesUp: true},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c, address := newSplitCluster(t), netip.MustParseAddrPort(clusterBroker)
				greeted := make(chan *tcpConn)
				listener := c.broker.listen(address.Port(), func(io.Closer) {})
				defer listener.Close()
				go acceptGreetings(listener, greeted)
				connect := func() (client, server *tcpConn) {
					client = c.device.dialUntilAccepted(address, sec)
					client.Write([]byte("!"))
					return client, <-greeted
				}
				client, old := connect()
				time.Sleep(sec)

				first := c.active()
				first.wanDown.Store(true)
				first.lanDown.Store(true)
				c.site.send(0)
				if test.givesUp {
					client.SetLinger(0)
					client.Close()
				}
				for !slices.ContainsFunc(c.hubs, (*member).announces) {
					time.Sleep(10 * ms)
				}
				time.AfterFunc(test.convergence, func() { c.route.Store(c.active()) })
				time.Sleep(200 * ms)

				connect()
				if _, err := old.Write([]byte("?")); err == nil {
					t.Error("the broker still has the old connection when it reads from the new one")
				}
			})
		})
	}
}

// acceptGreetings passes on each connection once it has read a byte from it.
func acceptGreetings(l *tcpListener, greeted chan<- *tcpConn) {
	for {
		conn, err := l.AcceptTCP()
		if err != nil {
			return
		}
		go func() {
			if n, _ := conn.Read(make([]byte, 1)); n > 0 {
				greeted <- conn.(*tcpConn)
			}
		}()
	}
}
