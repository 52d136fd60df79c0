// Package tlskeys collects the TLS session keys that let lanes decrypt connections for compression.
// The keys come from key log files, and from the servers whose TLS the gateway terminates.
package tlskeys

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net/netip"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/config"
	"sheaf/engine/keylog"
	"sheaf/engine/status"
	"sheaf/parsers"
)

// Keys knows which servers are decrypted, and holds the session keys that were found at this end.
// A nil *Keys decrypts nothing.
type Keys struct {
	servers []string
	served  map[netip.AddrPort]bool
	store   *keylog.Store // store is nil if only the peer has keys.
	logs    []*keylog.Follower
}

// Open starts following the key logs of the [[tls]] tables. It returns nil if there is no table.
// A missing or unusable key log is only logged, because the broker may start after the gateway.
func Open(tables []config.TLS, log *slog.Logger) (*Keys, error) {
	if len(tables) == 0 {
		return nil, nil
	}
	s := &Keys{served: make(map[netip.AddrPort]bool)}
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
		if s.store == nil && (t.KeyLog != "" || t.Certificate != "") {
			s.store = keylog.NewStore(0)
		}
		if t.KeyLog != "" {
			s.follow(t, log)
		}
	}
	return s, nil
}

func (s *Keys) follow(t *config.TLS, log *slog.Logger) {
	changed := func(f keylog.FileStatus) { logState(log, f) }
	f := s.store.Follow(keylog.FileConfig{Path: t.KeyLog, Empty: t.Empty, Changed: changed})
	s.logs = append(s.logs, f)
	if state := f.Status(); state.Fault == nil {
		changed(state)
	}
}

func logState(log *slog.Logger, f keylog.FileStatus) {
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
	if s != nil && s.store != nil {
		s.store.Owner = func(flow parsers.FlowKey) string { return cmp.Or(owner(flow.SrcAddr()), owner(flow.DstAddr())) }
	}
}

// SealConfig returns a new configuration for one lane, or nil if nothing is decrypted.
func (s *Keys) SealConfig() *seal.Config {
	if s == nil {
		return nil
	}
	c := &seal.Config{Served: func(server netip.AddrPort) bool {
		return s.served[netip.AddrPortFrom(server.Addr().Unmap(), server.Port())]
	}}
	if s.store != nil {
		c.Secrets = s.store
	}
	return c
}

// Writer returns the key log for a TLS server in this process. One of the tables must have a certificate.
func (s *Keys) Writer() io.Writer { return s.store.Writer() }

// Close stops following the key logs and erases all keys.
func (s *Keys) Close() error {
	if s == nil || s.store == nil {
		return nil
	}
	return s.store.Close()
}

// Status returns the counters, or nil if nothing is decrypted.
func (s *Keys) Status() *status.Secrets {
	if s == nil {
		return nil
	}
	out := &status.Secrets{Servers: s.servers}
	if s.store == nil {
		return out
	}
	n := s.store.Stats()
	out.Connections, out.Asked, out.Known, out.Evicted = n.Connections, n.Asked, n.Kept, n.Evicted
	out.Lines, out.Bad, out.FirstBadLine = n.Lines, n.Bad, s.store.FirstBadLine()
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

// ServerPorts returns the ports of the servers that are decrypted.
func (s *Keys) ServerPorts() (ports []uint16) {
	if s != nil {
		for server := range s.served {
			ports = append(ports, server.Port())
		}
	}
	return ports
}
