package keylog

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/parsers"
)

// Keys knows which servers are decrypted, and holds the session keys that were found at this end.
type Keys struct {
	servers []string
	served  map[netip.AddrPort]bool
	logged  []netip.AddrPort // logged has the servers whose keys come from a key log.
	adopted atomic.Pointer[[]netip.AddrPort]
	store   *Store // store is nil if only the peer has keys.
	owner   func(parsers.FlowKey) string
	logs    []*Follower
	resumed resumedSessions
}

// OpenKeys starts following the key logs of the [[tls]] tables.
// A missing or unusable key log is only logged, because the broker may start after the gateway.
func OpenKeys(tables []config.TLS, log *slog.Logger) (*Keys, error) {
	s := &Keys{served: make(map[netip.AddrPort]bool)}
	s.adopted.Store(new([]netip.AddrPort))
	for i := range tables {
		t := &tables[i]
		servers, err := config.TLSServers(t)
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
		for _, a := range servers {
			s.served[a] = true
			s.servers = append(s.servers, a.String())
		}
		if t.KeyLog != "" || t.Certificate != "" {
			s.openStore()
		}
		if t.KeyLog != "" {
			s.logged = append(s.logged, servers...)
			s.follow(t, log)
		}
	}
	return s, nil
}

func (s *Keys) openStore() {
	if s.store == nil {
		s.store = NewStore(0)
		s.store.Owner = s.owner
	}
}

func (s *Keys) follow(t *config.TLS, log *slog.Logger) {
	changed := func(f FileStatus) { logState(log, f) }
	f := s.store.Follow(FileConfig{Path: t.KeyLog, Empty: t.Empty, Changed: changed})
	s.logs = append(s.logs, f)
	if state := f.Status(); state.Fault == nil {
		changed(state)
	}
}

func logState(log *slog.Logger, f FileStatus) {
	switch {
	case errors.Is(f.Fault, fs.ErrNotExist):
		log.Info("waiting for the key log to be created", "path", f.Path)
	case f.Fault != nil:
		log.Error("cannot use the key log; its connections will not be decrypted", "err", f.Fault)
	case f.OnDisk:
		log.Warn("reading the key log, which is stored on disk; move it to a tmpfs", "path", f.Path)
	default:
		log.Info("reading the key log", "path", f.Path)
	}
}

// ShareAmong divides the store fairly among the peers that owner names for addresses. It must be
// called before a lane starts.
func (s *Keys) ShareAmong(owner func(netip.Addr) string) {
	s.owner = func(flow parsers.FlowKey) string { return cmp.Or(owner(flow.SrcAddr()), owner(flow.DstAddr())) }
	if s.store != nil {
		s.store.Owner = s.owner
	}
}

// SetAdopted replaces the servers that this gateway's hub decrypts. A gateway with a key log ignores them, because a
// hub could otherwise name any server whose keys are logged here, and be sent those keys.
func (s *Keys) SetAdopted(servers []netip.AddrPort) {
	if len(s.logs) == 0 {
		s.adopted.Store(&servers)
	}
}

// HasAdopted reports whether one of those servers has an address.
func (s *Keys) HasAdopted(a netip.Addr) bool {
	return slices.ContainsFunc(*s.adopted.Load(), func(server netip.AddrPort) bool {
		return server.Addr() == a.Unmap()
	})
}

// HasKeyLog reports whether this gateway reads a server's keys from a key log.
func (s *Keys) HasKeyLog(server netip.AddrPort) bool { return slices.Contains(s.logged, server) }

// HasServers reports whether any server is decrypted.
func (s *Keys) HasServers() bool { return len(s.served)+len(*s.adopted.Load()) > 0 }

// SealConfig returns a configuration for one lane.
func (s *Keys) SealConfig() seal.Config {
	c := seal.Config{Served: func(server netip.AddrPort) bool {
		server = netip.AddrPortFrom(server.Addr().Unmap(), server.Port())
		return s.served[server] || slices.Contains(*s.adopted.Load(), server)
	}}
	c.Resumed = s.resumed.find
	if s.store != nil {
		c.Secrets = s.store
	}
	return c
}

// Writer returns the key log for a TLS server in this process. It must be called before a lane starts.
func (s *Keys) Writer() io.Writer {
	s.openStore()
	return s.store.Writer()
}

// Close stops following the key logs and erases all keys.
func (s *Keys) Close() error {
	if s.store == nil {
		return nil
	}
	return s.store.Close()
}

// Status returns the counters, or nil if nothing is decrypted.
func (s *Keys) Status() *status.Secrets {
	if !s.HasServers() {
		return nil
	}
	out := &status.Secrets{Servers: slices.Clone(s.servers)}
	for _, server := range *s.adopted.Load() {
		out.Servers = append(out.Servers, server.String())
	}
	if s.store == nil {
		return out
	}
	n := s.store.Stats()
	out.Connections = n.Connections
	out.Asked = n.Asked
	out.Known = n.Kept
	out.Evicted = n.Evicted
	out.Lines = n.Lines
	out.Bad = n.Bad
	out.FirstBadLine = s.store.FirstBadLine()
	for _, f := range s.logs {
		file := f.Status()
		k := status.KeyLog{Path: file.Path, Grew: file.Grew, Bytes: file.Bytes, OnDisk: file.OnDisk}
		if file.Fault != nil {
			k.Fault = file.Fault.Error()
		}
		out.KeyLogs = append(out.KeyLogs, k)
	}
	return out
}

// ServerPorts returns the ports of the servers in the [[tls]] tables.
func (s *Keys) ServerPorts() (ports []uint16) {
	for server := range s.served {
		ports = append(ports, server.Port())
	}
	return ports
}
