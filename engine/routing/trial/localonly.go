package trial

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/binding"
	"sheaf/engine/host/localnet"
	"sheaf/internal/base/dial"
)

const (
	// loopbackTimeout is how long a server on this host has to accept a connection or to answer a ping.
	loopbackTimeout = 2 * time.Second
	// lookupTimeout is short, because names on loopback usually come from the hosts file.
	lookupTimeout = time.Second
	// A server has remoteCloseTime to turn a remote client away, and must then keep a local one for localCloseTime.
	// The second is longer, so that a server that closes every connection does not seem to make a difference.
	remoteCloseTime, localCloseTime = 300 * time.Millisecond, time.Second
	// maxGreeting limits the bytes that are read from a server that speaks first.
	maxGreeting = 64 << 10
)

// A LocalOnly is a backend on loopback that admits a local client, but not the gateway's connections for remote ones.
type LocalOnly struct {
	localnet.Backend
	// Source is the address that was turned away.
	Source netip.Addr
	// Preferred is the address from which a gateway connects if it can. A stopped gateway's tunnel address cannot be tried.
	Preferred netip.Addr
}

// CutsOffSites reports whether there is no doubt that the gateway is turned away, and that sites need the backend.
func (l LocalOnly) CutsOffSites() bool { return l.Source == l.Preferred && !l.MayBeUnused }

// Problem says what was found.
func (l LocalOnly) Problem() string {
	found := fmt.Sprintf("the server or a firewall admits local clients, but not %v", l.Source)
	if l.Source != l.Preferred {
		return fmt.Sprintf("sites may be unable to use %s: %s, and the tunnel address could not be tried", l.Address, found)
	}
	return fmt.Sprintf("sites cannot use %s: %s, from which the gateway connects", l.Address, found)
}

// Fix says what the operator can do.
func (l LocalOnly) Fix() string {
	return fmt.Sprintf("admit %v, or set local = true in %s to give the sites the rights of local clients", l.Preferred, l.Table)
}

// FindLocalOnly connects to those of the backends that are on loopback as a gateway would, and returns the ones that
// admit only local clients. It sends no data over TCP, so it does not find a server that refuses only the login.
func FindLocalOnly(ctx context.Context, cfg *config.Config, backends []localnet.Backend) []LocalOnly {
	network := localnet.Network{}.ForRemoteClients(cfg, slog.New(slog.DiscardHandler))

	found := make([]LocalOnly, len(backends))
	var tests sync.WaitGroup
	for i, b := range backends {
		tests.Go(func() {
			source := refusedSource(ctx, cfg, network.To(b), b)
			found[i] = LocalOnly{Backend: b, Source: source, Preferred: network.PreferredTo(source)}
		})
	}
	tests.Wait()
	return slices.DeleteFunc(found, func(l LocalOnly) bool { return !l.Source.IsValid() })
}

// refusedSource returns the address from which a network connects to a backend, if only local clients get in there.
func refusedSource(ctx context.Context, cfg *config.Config, network localnet.Network, b localnet.Backend) netip.Addr {
	lookup, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addrs, service, _ := dial.Lookup(lookup, b.Address) // Other checks report a name that has no address.
	i := slices.IndexFunc(addrs, func(a netip.Addr) bool { return network.SourceFor(a).IsValid() })
	if i < 0 {
		return netip.Addr{}
	}

	port, _ := strconv.ParseUint(service, 10, 16) // The configuration is valid.
	server := netip.AddrPortFrom(addrs[i], uint16(port))
	p, hasPing := pings[binding.UDPProtocol(cfg.Protocols, server.Port())]
	admits := func(n localnet.Network, closeTime time.Duration) bool {
		dialing, cancel := context.WithTimeout(ctx, loopbackTimeout)
		defer cancel()
		if c, err := n.DialTCP(dialing, b.Address); err == nil {
			return staysOpen(c, closeTime)
		}
		return hasPing && b.Table == localnet.TerminateTable && p.relay(ctx, n, loopbackTimeout, server) == nil
	}

	if admits(network, remoteCloseTime) || !admits(localnet.Network{}, localCloseTime) {
		return netip.Addr{}
	}
	return network.SourceFor(server.Addr())
}

// staysOpen reports whether a server keeps a silent client for some time, and closes the connection. Redis's protected
// mode and the address lists of proxies accept a connection before they refuse it.
func staysOpen(c net.Conn, wait time.Duration) bool {
	defer c.Close()
	_ = c.SetReadDeadline(time.Now().Add(wait)) // The read fails too if the connection is closed.
	_, err := io.CopyN(io.Discard, c, maxGreeting)
	return err == nil || os.IsTimeout(err)
}
