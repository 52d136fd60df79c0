package tlsterm

import (
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"sheaf/engine/status"
	"sheaf/engine/tlsterm/keyless"
)

// KeylessServers holds the adopted servers whose TLS a site may terminate with its hub's signatures. It is safe for
// concurrent use.
type KeylessServers struct {
	// Reserve is [keyless.Config.Reserve].
	Reserve func() (release func(), ok bool)
	Log     *slog.Logger

	mu      sync.Mutex
	servers map[netip.AddrPort]*keylessServer
}

type keylessServer struct {
	*keyless.Server
	*handshakes
}

// Set replaces the list of servers. A server that stays in the list keeps its TLS sessions.
func (k *KeylessServers) Set(addresses []netip.AddrPort) {
	k.mu.Lock()
	defer k.mu.Unlock()
	next := map[netip.AddrPort]*keylessServer{}
	for _, a := range addresses {
		s := k.servers[a]
		if s == nil {
			s = &keylessServer{handshakes: newHandshakes(a.String(), k.Log)}
			s.Server = keyless.NewServer(keyless.Config{Reserve: k.Reserve, Failed: s.countFailure})
			s.stats = s.Server.Stats
		}
		next[a] = s
	}
	k.servers = next
}

// Find returns a server, or nil.
func (k *KeylessServers) Find(address netip.AddrPort) *keyless.Server {
	k.mu.Lock()
	defer k.mu.Unlock()
	if s := k.servers[address]; s != nil {
		return s.Server
	}
	return nil
}

// Status describes the servers for which the hub has approved a handshake. It leaves out the expiry of their
// certificates, because a site learns of a renewal only with its next connection.
func (k *KeylessServers) Status() (list []status.TLSServer) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, a := range slices.SortedFunc(maps.Keys(k.servers), netip.AddrPort.Compare) {
		out := k.servers[a].report(status.TLSServer{Servers: []string{a.String()}, To: a.String(), IsKeyless: true})
		if out.Stats.Opened+out.Stats.Failed > 0 {
			list = append(list, out)
		}
	}
	return list
}
