package enrol

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/fleet/settings"
	"sheaf/internal/base/durable"
	"sheaf/internal/base/usertext"
	"sheaf/tunnel"
)

// previousSuffix ends the name of the copy that Join makes before it edits a configuration.
const previousSuffix = ".previous"

// A siteConfig is a configuration that an earlier Join wrote, with the operator's edits.
type siteConfig struct {
	text  string
	facts configedit.JoinFacts
	// repeated means that it was written for the same token, or that there is no token.
	// Otherwise the site is joining again.
	repeated bool
	// cfg is nil if Join cannot edit the file. That is acceptable only for a repeated join.
	cfg *config.Config
	hub int // hub is the index of the peer that issued the token.
}

// readEarlier returns the existing configuration, or nil. It is an error if Join may not or cannot
// edit the file.
func (o *JoinOptions) readEarlier() (*siteConfig, error) {
	b, err := usertext.ReadFile(o.Config, config.MaxFileSize)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	keyPath := filepath.Join(filepath.Dir(o.Config), layoutOf(o.Config).key())
	key, err := tunnel.LoadKey(keyPath)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	c := &siteConfig{text: string(b)}
	c.facts, _ = configedit.ReadJoinFacts(o.Config) // Join replaces a file that it cannot read.
	c.repeated = !o.hasToken() || (c.facts.Invitation == o.Token.ID() && c.facts.Key == keyID(key))
	switch err := c.load(o, keyPath); {
	case err == nil:
	case !o.hasToken():
		return nil, fmt.Errorf("%s cannot be updated, because %w", o.Config, err)
	case c.repeated && o.Endpoint == "" && !o.TLS:
		c.cfg = nil
	default:
		return nil, fmt.Errorf(
			"%s exists and is never overwritten, and %w: move it away, or choose another file with -c; the token was not used",
			o.Config, err)
	}
	return c, nil
}

// load parses the configuration, finds the token's hub in it, and tries the edits.
func (c *siteConfig) load(o *JoinOptions, keyPath string) (err error) {
	switch {
	case c.facts.Invitation == "" && !configedit.IsWrittenByJoin(c.text):
		return errors.New("join did not write it")
	case c.facts.Invitation == o.Token.ID() && !c.repeated:
		return errors.New("it was written for this token with another key")
	}
	if c.cfg, err = config.Parse([]byte(c.text)); err != nil {
		return fmt.Errorf("it is invalid (%w)", err)
	}
	if c.cfg.Key != filepath.Base(keyPath) && c.cfg.Key != keyPath {
		return fmt.Errorf("it does not use the key %s", keyPath)
	}
	c.hub = o.findHub(c.cfg.Peers)
	if c.hub < 0 && o.findHub(currentHubs(o.Config)) >= 0 {
		c.hub = slices.IndexFunc(c.cfg.Peers, func(p config.Peer) bool { return p.Name == c.cfg.SettingsFrom })
	}
	if c.hub < 0 {
		return errors.New("it is for another hub")
	}
	trial := siteEdit{text: c.text}
	trial.set(c.addressTable(), "address", nil, "")
	trial.set(configedit.PeerTable(c.hub), "endpoint", nil, "")
	return trial.err
}

// useSavedHub takes the hub's address and key from the existing configuration, in place of a token.
func (o *JoinOptions) useSavedHub() error {
	hubs, err := savedHubs(o.Config)
	if err != nil {
		return err
	}
	o.Token = hubs[0]
	return nil
}

// savedHubs returns a site's first hub and the others in its group, as tokens without a secret.
func savedHubs(path string) (hubs []Token, _ error) {
	cfg, err := config.Load(path)
	if err != nil {
		return nil, err
	}
	peers := currentHubs(path)
	if len(peers) == 0 {
		peers = cfg.Peers
	}
	var group string
	for _, p := range peers {
		keys := config.TunnelPeer(&p).Fingerprints
		belongs := len(hubs) == 0 || (group != "" && p.Group == group)
		if belongs && p.Endpoint != "" && len(keys) > 0 {
			hubs = append(hubs, Token{Hub: keys[0], Endpoint: p.Endpoint})
			group = p.Group
		}
	}
	if len(hubs) == 0 {
		return nil, fmt.Errorf("%s names no hub, so it is not the configuration of a site", path)
	}
	return hubs, nil
}

func (o *JoinOptions) hasToken() bool { return o.Token.secret != secret{} }

// findHub returns the index of the peer that has the token's key, or else its endpoint, or -1.
func (o *JoinOptions) findHub(peers []config.Peer) int {
	if i := slices.IndexFunc(peers, func(p config.Peer) bool { return pins(&p, o.Token) }); i >= 0 {
		return i
	}
	return slices.IndexFunc(peers, func(p config.Peer) bool {
		return p.Endpoint != "" && (p.Endpoint == o.Token.Endpoint || p.Endpoint == o.Endpoint)
	})
}

// currentHubs returns a site's peers according to the settings that its hub has sent, or nil. The hub
// may have changed both its address and its key since the site's file was written.
func currentHubs(path string) []config.Peer {
	cfg, err := config.Load(path)
	if err != nil || cfg.SettingsFrom == "" {
		return nil
	}
	site, _ := settings.Open(cfg, func() settings.Host { return settings.Host{} }, slog.New(slog.DiscardHandler))
	return site.Config().Peers // After an error, these are the file's.
}

func pins(p *config.Peer, t Token) bool {
	return slices.Contains(config.TunnelPeer(p).Fingerprints, t.Hub)
}

// hubs returns the indices of the peer that issued the token, and of the others in its group.
func (c *siteConfig) hubs() (indices []int) {
	for i, p := range c.cfg.Peers {
		if i == c.hub || (p.Group != "" && p.Group == c.cfg.Peers[c.hub].Group) {
			indices = append(indices, i)
		}
	}
	return indices
}

// addressTable returns the table that has the site's tunnel addresses.
func (c *siteConfig) addressTable() configedit.Table {
	if c.cfg.TUN == nil {
		return configedit.Table{}
	}
	return configedit.Table{Name: "tun"}
}

// prefixes returns the site's tunnel addresses as they are configured.
func (c *siteConfig) prefixes() []netip.Prefix {
	switch {
	case c.cfg == nil:
		return nil
	case c.cfg.TUN == nil:
		return config.List(c.cfg.Address)
	}
	return config.List(c.cfg.TUN.Address)
}

func (c *siteConfig) addresses() (all []netip.Addr) {
	for _, p := range c.prefixes() {
		all = append(all, p.Addr())
	}
	return all
}

// renumbered reports whether a grant contradicts the configured addresses. That happens when a site
// repeats its join at a hub that was restored from an earlier backup.
func (c *siteConfig) renumbered(g *Grant) bool {
	have := c.addresses()
	return slices.ContainsFunc(g.Addresses, func(a netip.Addr) bool {
		return !slices.Contains(have, a) &&
			slices.ContainsFunc(have, func(own netip.Addr) bool { return own.Is4() == a.Is4() })
	})
}

// edit applies a valid grant. It removes no route, because the operator may have added it.
func (c *siteConfig) edit(o *JoinOptions, g *Grant, key tunnel.Key) siteEdit {
	e := siteEdit{text: c.text, facts: c.facts}
	t := o.dialled()
	hub := &c.cfg.Peers[c.hub]
	if !c.repeated || o.Endpoint != "" {
		e.set(configedit.PeerTable(c.hub), "endpoint", []string{hub.Endpoint}, t.Endpoint)
	}
	if !o.hasToken() {
		e.followSubnets(c, g.Subnets)
		e.facts.Name = g.Name
		e.facts.Note = g.facts(t, key).Note
		e.text = e.facts.DropStaleComments(e.text)
		return e
	}
	if c.repeated && !c.renumbered(g) {
		return e
	}
	if !pins(hub, t) {
		e.set(configedit.PeerTable(c.hub), "fingerprint", hub.Fingerprint, t.Hub.String())
	}
	if !slices.Equal(c.addresses(), g.Addresses) {
		e.set(c.addressTable(), "address", texts(c.prefixes()), texts(hostPrefixes(g.Addresses))...)
	}
	for _, i := range c.hubs() {
		e.add(configedit.PeerTable(i), "allowed", texts(without(g.Routes, config.List(c.cfg.Peers[i].Allowed))))
	}
	e.followSubnets(c, g.Subnets)
	e.facts = g.facts(t, key)
	e.text = e.facts.DropStaleComments(e.text)
	return e
}

// update edits the existing configuration, after saving a copy. It reads the file again, because
// the hub's answer may have taken an hour.
func (o *JoinOptions) update(g *Grant, key tunnel.Key) error {
	c, err := o.readEarlier()
	switch {
	case err != nil || c == nil:
		return fmt.Errorf("%s has changed in the meantime", o.Config)
	case c.cfg == nil:
		return nil
	}
	e := c.edit(o, g, key)
	e.addTLS(c.cfg, g)
	if e.err != nil {
		return e.err
	}
	if e.text == c.text {
		if err := e.facts.Store(o.Config); err != nil || c.repeated {
			return err
		}
		return o.forgetOtherKeys()
	}
	if err := checkSite([]byte(e.text), key); err != nil {
		return fmt.Errorf("with the edits in %s, %w", o.Config, err)
	}
	previous := o.Config + previousSuffix
	if err := durable.Replace(previous, []byte(c.text), nil); err != nil {
		return err
	}
	if err := configedit.Replace(o.Config, []byte(e.text)); err != nil {
		return err
	}
	if err := e.facts.Store(o.Config); err != nil {
		return err
	}
	if err := o.forgetOtherKeys(); err != nil {
		return err
	}
	if o.Updated != nil {
		o.Updated(previous, e.changes)
	}
	return nil
}

// forgetOtherKeys deletes the site's stored settings if they replace the key that the token has just
// proven. That happens when a hub is restored from a backup that was made before a rotation.
func (o *JoinOptions) forgetOtherKeys() error {
	cfg, err := config.Load(o.Config)
	if err != nil || cfg.SettingsFrom == "" ||
		slices.ContainsFunc(currentHubs(o.Config), func(p config.Peer) bool { return pins(&p, o.Token) }) {
		return err
	}
	return settings.Forget(cfg)
}

// A siteEdit collects changes to the text of a configuration. It stops at the first error.
type siteEdit struct {
	text    string
	facts   configedit.JoinFacts
	changes []string
	err     error
}

func (e *siteEdit) set(in configedit.Table, key string, old []string, values ...string) {
	if e.err == nil && !slices.Equal(old, values) {
		text, ok := configedit.SetStrings(e.text, in, key, values...)
		e.record(text, ok, key, fmt.Sprintf("%s is now %s instead of %s",
			key, strings.Join(values, ", "), strings.Join(old, ", ")))
	}
}

func (e *siteEdit) add(in configedit.Table, key string, values []string) {
	if e.err == nil && len(values) > 0 {
		text, ok := configedit.AddStrings(e.text, in, key, values...)
		e.record(text, ok, key, fmt.Sprintf("%s now also has %s", key, strings.Join(values, ", ")))
	}
}

func (e *siteEdit) record(text string, found bool, key, change string) {
	e.text = text
	if !found {
		e.err = fmt.Errorf("its key %s is not where join wrote it", key)
	} else if !slices.Contains(e.changes, change) {
		e.changes = append(e.changes, change)
	}
}

func texts(prefixes []netip.Prefix) (all []string) {
	for _, p := range prefixes {
		all = append(all, p.String())
	}
	return all
}
