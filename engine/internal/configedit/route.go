package configedit

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2/unstable"

	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/usertext"
)

// Routes are edited in the text, because go-toml loses comments when it encodes a document. Its
// "unstable" parser gives the position of each value; go.mod pins the version of that API.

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
		return peerText{path, string(b), i, func(text []byte) (*config.Peer, error) {
			cfg, err := config.Parse(text)
			if err != nil {
				return nil, err
			}
			return &cfg.Peers[i], nil
		}}.edit(r, want)
	}
	if cfg.PeersDir == "" || config.CheckPeerName(r.Peer) != nil {
		return fmt.Errorf("%w: %s has no [[peer]] %q", config.ErrConfig, path, r.Peer)
	}
	if !filepath.IsAbs(cfg.PeersDir) {
		cfg.PeersDir = filepath.Join(filepath.Dir(path), cfg.PeersDir)
	}
	path = config.PeerPath(cfg.PeersDir, r.Peer)
	if b, err = usertext.ReadFile(path, config.MaxPeerFileSize); err != nil {
		return fmt.Errorf("%w: %w", config.ErrConfig, err)
	}
	return peerText{path, string(b), peerFile, func(text []byte) (*config.Peer, error) { return config.ParsePeer(r.Peer, text) }}.edit(r, want)
}

// peerFile stands in for the index of a peer whose keys are at the top level of its own file.
const peerFile = -1

// A peerText locates a peer in the text of a file.
type peerText struct {
	path, text string
	index      int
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
		return fmt.Errorf("%w: %s: this is the last subnet of [[peer]] %q: remove the peer by hand", config.ErrConfig, path, r.Peer)
	}
	do, more := "add %q to", 1
	if !want {
		do, more = "remove %q from", -1
	}
	text, ok := editAllowed(t.text, t.index, r.Prefix, want)
	if ok {
		// Parsing the result guards against layouts that the edit does not handle.
		again, err := t.parse([]byte(text))
		ok = err == nil && slices.Contains(again.Allowed, config.Prefix{Prefix: r.Prefix}) == want && len(again.Allowed) == len(had)+more
	}
	if !ok {
		return fmt.Errorf("%w: %s: could not "+do+" the allowed list of [[peer]] %q; do it by hand", config.ErrConfig, path, r.Prefix, r.Peer)
	}
	return replaceFile(path, []byte(text))
}

// editAllowed adds a prefix to the allowed list of the i-th peer, or removes it if want is false.
// It reports whether it found the place to edit.
func editAllowed(text string, i int, prefix netip.Prefix, want bool) (string, bool) {
	value, ok := findAllowed(text, i)
	if !ok || len(value.items) == 0 {
		return "", false
	}
	if want {
		return value.with(text, prefix), true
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

// An allowed holds the position of a peer's allowed list in the text.
type allowed struct {
	items []item
	array bool // array is false for a single string without brackets.
}

// An item is a TOML string and its byte range, including the quotes.
type item struct {
	value    string
	from, to int
}

// with returns the text with a prefix appended to the list.
func (a allowed) with(text string, prefix netip.Prefix) string {
	last := a.items[len(a.items)-1]
	if !a.array {
		return text[:last.from] + "[" + text[last.from:last.to] + fmt.Sprintf(", %q]", prefix) + text[last.to:]
	}
	return text[:last.to] + fmt.Sprintf(", %q", prefix) + text[last.to:]
}

// without removes the item at an index and one adjacent comma. A comment before the last item is
// kept with its comma, because TOML allows a trailing comma.
func (a allowed) without(text string, at int) string {
	it := a.items[at]
	if at > 0 && at == len(a.items)-1 {
		before := a.items[at-1].to
		if gap := text[before:it.from]; strings.Trim(gap, ", \t\r\n") == "" {
			return text[:before] + text[it.to:]
		}
	}
	between, behind := "", text[it.to:]
	if at := commaAfter(text, it.to); at >= 0 {
		between, behind = text[it.to:at], strings.TrimLeft(text[at+1:], " \t")
	}
	return text[:it.from] + strings.TrimLeft(between, " \t") + behind
}

// commaAfter returns the offset of the next comma, skipping white space and comments, or -1.
func commaAfter(text string, at int) int {
	for ; at < len(text); at++ {
		switch text[at] {
		case ' ', '\t', '\r', '\n':
		case '#':
			end := strings.IndexByte(text[at:], '\n')
			if end < 0 {
				return -1
			}
			at += end
		case ',':
			return at
		default:
			return -1
		}
	}
	return -1
}

// findAllowed finds the allowed list of the i-th peer, in a standard or an inline table.
func findAllowed(text string, i int) (found allowed, ok bool) {
	var p unstable.Parser
	p.Reset([]byte(text))
	tables, here, root := 0, i == peerFile, true // here is true in the i-th peer, and root before the first table.
	for p.NextExpression() {
		e := p.Expression()
		switch {
		case e.Kind != unstable.KeyValue && isKey(e, "peer"):
			here, root = tables == i, false
			tables++
		case e.Kind == unstable.Table || e.Kind == unstable.ArrayTable:
			here, root = false, false
		case here && isKey(e, "allowed"):
			return allowedAt(e.Value())
		case root && isKey(e, "peer") && e.Value().Kind == unstable.Array:
			return allowedInline(e.Value(), i)
		}
	}
	return allowed{}, false
}

// allowedInline finds the allowed list of the i-th element of an array of inline tables.
func allowedInline(tables *unstable.Node, i int) (found allowed, ok bool) {
	n := 0
	for it := tables.Children(); it.Next(); n++ {
		for fields := it.Node().Children(); n == i && fields.Next(); {
			if isKey(fields.Node(), "allowed") {
				return allowedAt(fields.Node().Value())
			}
		}
	}
	return allowed{}, false
}

// isKey reports whether a table or value has this undotted key. Keys are case-insensitive.
func isKey(n *unstable.Node, name string) bool {
	if n.Kind != unstable.KeyValue && n.Kind != unstable.ArrayTable && n.Kind != unstable.Table {
		return false
	}
	key := n.Key()
	return key.Next() && strings.EqualFold(string(key.Node().Data), name) && key.IsLast()
}

// allowedAt returns the positions of the strings in a value. ok is false if it holds another type.
func allowedAt(value *unstable.Node) (a allowed, ok bool) {
	add := func(n *unstable.Node) bool {
		from := int(n.Raw.Offset)
		a.items = append(a.items, item{string(n.Data), from, from + int(n.Raw.Length)})
		return n.Kind == unstable.String
	}
	if value.Kind != unstable.Array {
		return a, add(value)
	}
	a.array = true
	for it := value.Children(); it.Next(); {
		if !add(it.Node()) {
			return a, false
		}
	}
	return a, true
}
