package engine

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"sheaf/engine/host/localnet"
	"sheaf/internal/testbed/bubble"
	"sheaf/internal/testbed/memnet"
	"sheaf/internal/testbed/porttest"
)

// A memoryTest is a test with a network of its own in memory. The helpers that get it as their [testing.TB] open their
// sockets there. Only a test that needs the kernel, such as for a control socket or a VM port, passes them a [testing.T].
type memoryTest struct {
	testing.TB
	network *memnet.Network
	// forGateways is the network of the gateways that the test creates from now on.
	forGateways network
}

func newMemoryTest(t *testing.T) *memoryTest {
	n := memnet.New()
	return &memoryTest{TB: t, network: n, forGateways: onlyOn(n.Host)}
}

// onlyOn returns a network that leaves nothing to the real host.
func onlyOn(h *memnet.Host) network { return network{tunnel: h, local: localnet.On(h), resolver: h} }

// inMemory runs a test on a network in memory, and in virtual time if package bubble provides that.
func inMemory(t *testing.T, test func(*memoryTest)) {
	t.Helper()
	now := time.Now().Round(0)
	bubble.Test(t, func(t *testing.T) {
		// A bubble begins in the year 2000. A gateway would take that clock to be unset, and would misjudge the age of files.
		time.Sleep(time.Until(now))
		test(newMemoryTest(t))
	})
}

// runInMemory is like inMemory for a subtest.
func runInMemory(t *testing.T, name string, test func(*memoryTest)) {
	t.Run(name, func(t *testing.T) { inMemory(t, test) })
}

// runOnBothNetworks runs a subtest in memory, and again on the host's sockets.
func runOnBothNetworks(t *testing.T, name string, test func(testing.TB)) {
	runInMemory(t, name+"/memory", func(t *memoryTest) { test(t) })
	t.Run(name+"/host", func(t *testing.T) { test(t) })
}

// create returns a gateway on the test's network.
func create(t testing.TB, cfg *Config, log *slog.Logger) (*Gateway, error) {
	if m, ok := t.(*memoryTest); ok {
		return newGateway(cfg, log, nil, m.forGateways)
	}
	return New(cfg, log)
}

// A testNetwork has the sockets of a test's own clients and servers.
type testNetwork interface {
	Listen(network, address string) (net.Listener, error)
	Dial(network, address string) (net.Conn, error)
	// Free returns a loopback address that is unused for both TCP and UDP.
	Free() string
}

func networkOf(t testing.TB) testNetwork {
	if m, ok := t.(*memoryTest); ok {
		return m.network
	}
	return hostNetwork{t}
}

type hostNetwork struct{ t testing.TB }

func (hostNetwork) Listen(network, address string) (net.Listener, error) {
	return net.Listen(network, address)
}

func (hostNetwork) Dial(network, address string) (net.Conn, error) {
	return net.DialTimeout(network, address, hangGuard)
}

func (n hostNetwork) Free() string { return porttest.Free(n.t) }

// httpClient returns a client on the test's network.
func httpClient(t testing.TB) *http.Client {
	dial := func(_ context.Context, network, address string) (net.Conn, error) {
		return networkOf(t).Dial(network, address)
	}
	return &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}
