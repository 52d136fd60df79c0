package localnet

import (
	"maps"
	"net/netip"
	"slices"

	"sheaf/engine/config"
)

// A Table is a kind of table in the configuration, as it is written there.
type Table string

// These tables name backends.
const (
	TerminateTable Table = "[terminate]"
	TLSTable       Table = "[[tls]]"
	UpstreamTable  Table = "[[upstream]]"
)

// A Backend is a server to which the gateway connects for remote clients.
type Backend struct {
	// Address is HOST:PORT, or a vsock address.
	Address string
	// Servers are the addresses that the clients connect to.
	Servers []netip.AddrPort
	Table   Table
	// IsLocal lets the backend take the clients for local ones, if it is on loopback. The key local asks for that. So
	// does a PROXY header, which names the client itself, and which a server may accept only from loopback.
	IsLocal bool
	// MayBeUnused is set for an upstream with passthrough, which init adds without knowing whether devices need it.
	MayBeUnused bool
}

// Backends lists the backends that a valid configuration names, each once for a table.
func Backends(cfg *config.Config) (all []Backend) {
	areAllLocal := cfg.Terminate != nil && cfg.Terminate.Local

	var proxied []netip.AddrPort
	for i := range cfg.TLS {
		t := &cfg.TLS[i]
		servers, _ := config.TLSServers(t)
		if t.Proxy {
			proxied = append(proxied, servers...)
		}
		if t.To != "" {
			all = append(all, Backend{Address: t.To, Servers: servers, Table: TLSTable, IsLocal: areAllLocal || t.Local || t.Proxy})
		}
	}

	for i := range cfg.Upstreams {
		u := &cfg.Upstreams[i]
		servers := u.Addresses()
		alwaysGetsHeader := !slices.ContainsFunc(servers, func(a netip.AddrPort) bool { return !slices.Contains(proxied, a) })
		all = append(all, Backend{
			Address: u.To, Servers: servers, Table: UpstreamTable,
			IsLocal: areAllLocal || u.Local || alwaysGetsHeader, MayBeUnused: u.Passthrough,
		})
	}

	if cfg.Terminate == nil {
		return all
	}
	serversOf := make(map[string][]netip.AddrPort)
	for from, to := range cfg.Terminate.Map {
		server, _ := netip.ParseAddrPort(from)
		serversOf[to] = append(serversOf[to], server)
	}
	for _, to := range slices.Sorted(maps.Keys(serversOf)) {
		b := Terminated(cfg, to)
		b.Servers = serversOf[to]
		all = append(all, b)
	}
	return all
}

// BackendOf returns the backend for the clients of a server. That is the server itself, unless a table names another.
func BackendOf(cfg *config.Config, server netip.AddrPort) Backend {
	for _, b := range Backends(cfg) {
		if slices.Contains(b.Servers, server) {
			return b
		}
	}
	return Terminated(cfg, server.String())
}

// Terminated returns the backend at an address to which [terminate] passes connections.
func Terminated(cfg *config.Config, address string) Backend {
	t := cfg.Terminate
	return Backend{Address: address, Table: TerminateTable, IsLocal: t != nil && (t.Local || t.Proxy)}
}
