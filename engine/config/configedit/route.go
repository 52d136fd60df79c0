package configedit

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/config/tabledir"
	"sheaf/engine/status"
	"sheaf/internal/base/usertext"
)

// AddRoute adds a route to its peer's allowed list in a configuration file, unless it is present.
// If the peer comes from the configuration's peer directory, its file is edited instead.
func AddRoute(path string, r status.Route) error { return editRoute(path, r, true) }

// RemoveRoute removes a route from its peer's allowed list, if it is present. It refuses to remove
// the last one, because that would make the configuration invalid.
func RemoveRoute(path string, r status.Route) error { return editRoute(path, r, false) }

// editRoute adds the route to the file, or removes it if want is false.
func editRoute(path string, r status.Route, want bool) error {
	b, err := usertext.ReadFile(path, config.MaxFileSize)
	if err != nil {
		return fmt.Errorf("%w: %w", config.ErrConfig, err)
	}
	cfg, err := config.Parse(b)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	i := slices.IndexFunc(cfg.Peers, func(p config.Peer) bool { return p.Name == r.Peer })
	if i >= 0 {
		return peerText{path, string(b), PeerTable(i), func(text []byte) (*config.Peer, error) {
			cfg, err := config.Parse(text)
			if err != nil {
				return nil, err
			}
			return &cfg.Peers[i], nil
		}}.edit(r, want)
	}
	if cfg.PeersDir == "" || tabledir.CheckName(r.Peer) != nil {
		return fmt.Errorf("%w: %s has no [[peer]] %q", config.ErrConfig, path, r.Peer)
	}
	if !filepath.IsAbs(cfg.PeersDir) {
		cfg.PeersDir = filepath.Join(filepath.Dir(path), cfg.PeersDir)
	}
	path = tabledir.Path(cfg.PeersDir, r.Peer)
	if b, err = usertext.ReadFile(path, config.MaxPeerFileSize); err != nil {
		return fmt.Errorf("%w: %w", config.ErrConfig, err)
	}
	return peerText{
		path,
		string(b),
		Table{},
		func(text []byte) (*config.Peer, error) { return config.ParsePeer(r.Peer, text) },
	}.edit(r, want)
}

// A peerText locates a peer in the text of a file.
type peerText struct {
	path, text string
	table      Table
	parse      func(text []byte) (*config.Peer, error)
}

// edit adds the route to the peer's allowed list, or removes it if want is false.
func (t peerText) edit(r status.Route, want bool) error {
	path := t.path
	p, err := t.parse([]byte(t.text))
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	had := p.Allowed
	if slices.Contains(had, config.Prefix{Prefix: r.Prefix}) == want {
		return nil
	}
	if !want && len(had) == 1 {
		return fmt.Errorf("%w: %s: this is the last subnet of [[peer]] %q: remove the peer by hand",
			config.ErrConfig, path, r.Peer)
	}
	do := "add %q to"
	more := 1
	if !want {
		do = "remove %q from"
		more = -1
	}
	text, ok := EditAllowed(t.text, t.table, r.Prefix, want)
	if ok {
		// Parsing the result guards against layouts that the edit does not handle.
		again, err := t.parse([]byte(text))
		ok = err == nil && slices.Contains(again.Allowed, config.Prefix{Prefix: r.Prefix}) == want &&
			len(again.Allowed) == len(had)+more
	}
	if !ok {
		return fmt.Errorf("%w: %s: could not "+do+" the allowed list of [[peer]] %q; do it by hand",
			config.ErrConfig, path, r.Prefix, r.Peer)
	}
	return Replace(path, []byte(text))
}

// EditAllowed adds a prefix to the allowed list in a table, or removes it if want is false.
// It reports whether it found the place to edit.
func EditAllowed(text string, in Table, prefix netip.Prefix, want bool) (string, bool) {
	value, ok := findList(text, in, "allowed")
	if !ok {
		return "", false
	}
	if want {
		return value.with(text, prefix.String()), true
	}
	at := slices.IndexFunc(value.items, func(it item) bool {
		var p config.Prefix
		return p.UnmarshalText([]byte(it.value)) == nil && p.Prefix == prefix
	})
	if at < 0 || !value.array {
		return "", false
	}
	return value.without(text, at), true
}
