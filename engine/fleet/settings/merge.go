package settings

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"sheaf/engine/config"
	"sheaf/engine/config/binding"
	"sheaf/engine/config/sitekeys"
	"sheaf/tunnel"
)

// A merged is a site's configuration with the settings of its hub.
type merged struct {
	*config.Config
	// hubs holds the tables of the peers that may send settings.
	hubs []config.Peer
	kept sitekeys.Kept
	host Host
	// declined has the reason for each of the hub's routes that the site has left out.
	declined []error
}

// merge adds a hub's valid settings to a site's configuration, which it does not modify.
func merge(local *config.Config, s *config.Sites, host Host) merged {
	m := merged{Config: new(*local), host: host}
	m.inherit(s, func(k sitekeys.Key) bool { return sitekeys.Table(k.Name) != sitekeys.Split })
	m.mergeSplit(s)
	m.mergeProtocols(s.Protocols)
	m.mergeAdopted(s)

	own, others := localHubs(local)
	m.mergeHubs(own, s.Hubs)
	m.mergeRoutes(s.Routes, others)
	m.Peers = slices.Concat(m.hubs, others)
	return m
}

// check reports whether the peers fit together.
func (m *merged) check() error {
	_, err := config.NewPeerIndex(m.Config, tunnel.Fingerprint{})
	return err
}

// inherit takes the hub's value for each of the chosen keys that the site's own file does not set.
func (m *merged) inherit(s *config.Sites, chosen func(sitekeys.Key) bool) {
	for _, k := range sitekeys.All {
		if k.Rule == sitekeys.OwnWins && chosen(k) {
			m.kept |= k.Inherit(m.Config, s)
		}
	}
}

func (m *merged) mergeSplit(s *config.Sites) {
	hub := s.Split
	// A [split] table can change where a [[tls]] table decrypts, so only the site may add one beside it.
	terminatesTLS := slices.ContainsFunc(m.TLS, func(t config.TLS) bool { return t.Certificate != "" })
	switch {
	case hub == nil:
	case !*hub.Enabled && m.Split == nil:
	case !*hub.Enabled && reflect.ValueOf(*m.Split).IsZero() && !terminatesTLS:
		m.Split = nil // Join writes a table without keys, which is no choice of the site's operator.
	case !*hub.Enabled && m.Split.Redirect != 0 &&
		reflect.DeepEqual(*m.Split, config.Split{Redirect: m.Split.Redirect}):
		// A table with only redirect is no choice of split mode either. It stays because the firewall sends the clients
		// to that port, and the hub declines split mode by itself.
	case !*hub.Enabled, m.Split == nil && terminatesTLS:
		m.kept |= sitekeys.KeptSplit
	default:
		m.Split = new(*cmp.Or(m.Split, new(config.Split)))
		ownServers := m.Split.Servers
		m.inherit(s, func(k sitekeys.Key) bool { return sitekeys.Table(k.Name) == sitekeys.Split })
		if !m.host.HasStack && m.Split.Redirect != 0 && !slices.Equal(m.Split.Servers, ownServers) {
			m.Split.Servers = ownServers // Such a gateway lets its peer reach these servers past the firewall.
			m.kept |= sitekeys.KeptSplit
		}
	}
}

// needsSplit reports whether the site terminates TLS for a server behind a peer.
func (m *merged) needsSplit() bool {
	return slices.ContainsFunc(m.TLS, func(t config.TLS) bool { return m.SiteTLSBackend(&t).IsValid() })
}

// mergeProtocols adds the hub's port bindings to the site's own.
func (m *merged) mergeProtocols(hub []string) {
	list, overruled := binding.Merge(hub, m.Protocols)
	if overruled {
		m.kept |= sitekeys.KeptProtocols
	}
	m.Protocols = list
}

// localHubs separates the tables that settings_from names, with the rest of their group, from the others.
func localHubs(c *config.Config) (hubs, others []config.Peer) {
	group := c.SettingsFrom
	if p := byName(c.Peers, c.SettingsFrom); p != nil {
		group = p.Group
	}
	for _, p := range c.Peers {
		if p.Name == c.SettingsFrom || (p.Group != "" && p.Group == group) {
			hubs = append(hubs, p)
		} else {
			others = append(others, p)
		}
	}
	return hubs, others
}

func byName(peers []config.Peer, name string) *config.Peer {
	if i := slices.IndexFunc(peers, func(p config.Peer) bool { return p.Name == name }); i >= 0 {
		return &peers[i]
	}
	return nil
}

// replaces reports whether a site lets the hub's list of hubs or routes replace its own.
func replaces(site *config.Config, list string) bool {
	if site.SettingsReplace == nil {
		return list == "hubs"
	}
	return slices.Contains(site.SettingsReplace, list)
}

// mergeHubs gives each listed hub a table. The other keys, such as reach, come from the local table of
// that name, or else from the first.
func (m *merged) mergeHubs(own []config.Peer, listed []config.EnrolHub) {
	for _, hub := range listed {
		p := *cmp.Or(byName(own, hub.Name), &own[0])
		p.Name = hub.Name
		p.Fingerprint = hub.Fingerprint
		p.Endpoint = hub.Endpoint
		if len(listed) > 1 {
			p.Group = cmp.Or(p.Group, m.SettingsFrom)
		}
		m.hubs = append(m.hubs, p)
	}
	if len(listed) > 0 && replaces(m.Config, "hubs") {
		return
	}
	if len(listed) > 0 && !slices.Equal(addressesOf(m.hubs), addressesOf(own)) {
		m.kept |= sitekeys.KeptHubs
	}
	m.hubs = own
}

// addressOf returns a text that changes when a site must connect to the hub again.
func addressOf(hub *config.Peer) string {
	return strings.Join(append([]string{hub.Name, hub.Endpoint}, canonical(hub.Fingerprint)...), " ")
}

func addressesOf(hubs []config.Peer) (all []string) {
	for i := range hubs {
		all = append(all, addressOf(&hubs[i]))
	}
	slices.Sort(all)
	return all
}
