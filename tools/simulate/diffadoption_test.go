//go:build linux

package simulate

import (
	"bytes"
	"crypto/tls"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
)

// This file sends the clients of a fleet through adoption. They are then at one site, which has the direct path of
// adoptrouter_test.go, and its hub adopts all their servers.

// An adoptionSpec says how the servers of a scenario are adopted.
type adoptionSpec struct {
	Split bool
	OnHub bool   // The servers have addresses of the hub's host. Otherwise the hub relays to them.
	TLS   tlsUse // TLS applies to the MQTT clients.
	// DeviceAddresses is the key of [[adoption]].
	DeviceAddresses bool `json:",omitzero"`
}

// An abandonment is a TLS handshake that a client gives up before each session, after it has sent its ClientHello.
type abandonment struct {
	After  time.Duration
	Resets bool // The client ends the connection with a reset, and otherwise with a FIN.
}

// generateAdoptedFleet derives a scenario of adoption from the fleet of a seed.
func generateAdoptedFleet(seed uint64) *scenario {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 3)), scenario: generate(seed)}
	g.Adoption = &adoptionSpec{Split: !g.oneIn(3), OnHub: g.oneIn(3), TLS: oneOf(g.Rand, noTLS, noTLS, tlsPassedThrough, tlsEndsAtHub, tlsEndsAtSite, tlsEndsAtSite)}
	g.mergeSites()
	for i := range g.Clients {
		c := &g.Clients[i]
		if g.Adoption.TLS == noTLS || !isMQTT(c.Dialect) {
			continue
		}
		c.WelcomeTimeout += 2*g.Link.RTT() + g.Link.TransmissionTime(maxClients*linkMTU)
		if g.oneIn(2) {
			c.Abandons = &abandonment{After: oneOf(g.Rand, 0, g.Link.RTT()/2, 3*sec, 3*sec, 40*sec), Resets: g.oneIn(2)}
		}
	}
	if g.oneIn(4) {
		g.uploadAndClose(&g.Clients[0])
	}
	if g.oneIn(4) { // The first connections take the direct path.
		g.Faults = append(g.Faults, faultSpec{Kind: oneOf(g.Rand, "kill", "restart"), Gateway: 1, At: firstSession - 5*sec, Length: between(g.Rand, 20*sec, 2*minute)})
	}
	return g.scenario
}

// mergeSites leaves one site and one hub, and gives all servers the IP version of the first.
func (g *generator) mergeSites() {
	merged := func(gateway int) int {
		if g.isHub(gateway) {
			return 1
		}
		return 0
	}
	for i := range g.Faults {
		g.Faults[i].Gateway = merged(g.Faults[i].Gateway)
	}
	for i := range g.Clients {
		g.Clients[i].Site = 0
	}
	for i := range g.Servers {
		g.Servers[i].Addr, g.Servers[i].Upstream = lanAddr(1, i, g.Servers[0].Addr.Is6()), false
	}
	g.Sites, g.SpareHub, g.Managed = 1, false, true
}

// uploadAndClose makes a client a logger that closes as soon as TCP has acknowledged its backlog, while its server
// keeps sending commands.
func (g *generator) uploadAndClose(c *clientSpec) {
	length := g.Link.TransmissionTime(25 * burstMessage)
	c.Ender, c.Ending, c.Flushes, c.Length = clientRole, oneOf(g.Rand, saysBye, justCloses), true, 0
	c.Ends[clientRole] = habits{Count: 25, Size: burstMessage}
	c.Ends[serverRole] = habits{Count: 40, Size: minMessage, Every: (length + 4*g.Link.RTT()) / 10, Urgent: true}
}

// setUpAdoption creates the networks at both ends, and the direct path between them.
func (t *trial) setUpAdoption(w *world) {
	t.w = w
	t.connectLANs()
	if t.Adoption.TLS != noTLS {
		t.certificate = newBrokerCertificate(t.test, w.dir)
		t.serverTLS = t.certificate.server
	}
	router := newSiteRouter(t.lans[0], t.lans[1], t.Servers[0].Addr.Is6())
	router.onInstall = func() { t.locked(func() { t.installations = append(t.installations, w.now()) }) }
}

// portOf returns the port to which the clients of a protocol connect.
func (s *scenario) portOf(p protocol) uint16 {
	if s.Adoption != nil && s.Adoption.TLS != noTLS && isMQTT(dialect{p}) {
		return tlsPort
	}
	return p.port()
}

// adopt makes the hub adopt each port of each server.
func (t *trial) adopt(s *site, c *engine.Config) {
	if !s.isHub {
		c.Peers[0].Allowed = subnets(2) // The site has no route to the servers.
		return
	}
	c.TUN = &config.TUN{Address: engine.Prefixes{{Prefix: netip.MustParsePrefix("10.99.0.1/24")}}}
	for _, server := range t.Servers {
		for _, p := range serverProtocols {
			address := netip.AddrPortFrom(server.Addr, t.portOf(p))
			c.Sites.Adopt = append(c.Sites.Adopt, address.String())
			if address.Port() == tlsPort {
				c.Adoptions = append(c.Adoptions, t.certificate.adoptions(address, t.Adoption.TLS)...)
			}
		}
	}
	setDeviceAddresses(c, t.Adoption.DeviceAddresses)
}

// usesTLS reports whether the client itself speaks TLS.
func (v *visit) usesTLS() bool { return v.portOf(v.Dialect.protocol) == tlsPort }

// carriesTLS reports whether the gateways must treat the client's connections as TLS.
func (v *visit) carriesTLS() bool { return v.usesTLS() || v.posesAsTLS() }

// isDecrypted reports whether a gateway may terminate TLS on the attempt's connection.
func (a *attempt) isDecrypted() bool {
	return a.usesUpstream() || a.usesTLS() && a.Adoption.TLS != tlsPassedThrough && !a.isDirect
}

// sharesTLSSession reports whether the client and the server have the same TLS keys, so that no gateway has decrypted
// the attempt's connection.
func (a *attempt) sharesTLSSession() bool {
	var keys [2][]byte
	for role, p := range a.parties {
		stream, ok := p.stream.(*tls.Conn)
		if !ok {
			return false
		}
		state := stream.ConnectionState()
		if !state.HandshakeComplete {
			return false
		}
		var err error
		keys[role], err = state.ExportKeyingMaterial("EXPERIMENTAL session", nil, 16) // RFC 5705 section 4 permits this label.
		must(err)
	}
	return bytes.Equal(keys[clientRole], keys[serverRole])
}

// isRelayed reports whether a gateway may connect to the attempt's server from a socket of its host.
func (a *attempt) isRelayed() bool {
	return a.isDecrypted() || a.isDirect || a.Adoption != nil && !a.Adoption.OnHub
}

// A deafConn is the connection of a client that ignores the answer to its ClientHello.
type deafConn struct{ net.Conn }

func (c deafConn) Read([]byte) (int, error) {
	_, _ = io.Copy(io.Discard, c.Conn)
	return 0, io.ErrNoProgress
}

// abandonHandshake begins a TLS handshake with the client's first server, and gives it up in the background.
func (v *visit) abandonHandshake() {
	v.port++
	device, port, server := v.device, v.port, netip.AddrPortFrom(v.stations[v.clientSpec.Servers[0]].Addr, tlsPort)
	v.abandoning.Go(func() {
		conn, err := device.dialWithin(v.w.ctx, v.DialTimeout, port, server)
		if err != nil {
			return
		}
		_ = conn.SetReadDeadline(time.Now().Add(v.Abandons.After))
		_ = tls.Client(deafConn{conn}, v.certificate.client).Handshake() // It cannot succeed.
		if v.Abandons.Resets {
			conn.ep.Abort()
		} else {
			conn.Close()
		}
	})
}

// checkSource checks that a server sees a connection through the tunnel at its own client's address, or at the hub's.
func (a *attempt) checkSource(from netip.AddrPort) {
	isHubs := from.Addr() == relayAddr(from.Addr().Is6()) && a.isRelayed() && !a.mustKeepAddresses()
	if from != a.addrs[clientRole] && !a.isDirect && !isHubs {
		a.w.find(wrongIdentity, "%v comes from %v", a, from)
	}
}

// mayRepeat reports whether an adopted site may have sent the attempt's hello on a second connection.
func (a *attempt) mayRepeat() bool { return a.Adoption != nil && isMQTT(a.Dialect) }

// forgetServerLocked ends the server's party of a connection whose hello the site has repeated, and gives the attempt a
// new one. The client must have got nothing from the first.
func (a *attempt) forgetServerLocked() {
	old, client := a.parties[serverRole], a.parties[clientRole]
	if a.welcomed != 0 || slices.ContainsFunc(client.pdus()[1:], func(e *event) bool { return e.ended != 0 }) {
		a.w.find(wrongMessage, "a server gets the hello twice, but has served the first in %v", a)
	}
	if old.endLocked() {
		go old.conn.Close()
	}
	a.events = slices.DeleteFunc(a.events, func(e *event) bool { return e.sender == old })
	a.parties[serverRole] = &party{attempt: a, role: serverRole}
}
