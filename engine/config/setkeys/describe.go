package setkeys

import (
	"cmp"
	"encoding"
	"fmt"
	"maps"
	"slices"

	"sheaf/engine/bill"
	"sheaf/engine/config"
	"sheaf/engine/config/sitekeys"
	"sheaf/engine/status"
)

// These are the sources of a [status.Setting].
const (
	SourceSite    = "site"
	SourceFleet   = "fleet"
	SourceLocal   = "local"
	SourceHub     = "hub"
	SourceMerged  = "local+hub"
	SourceDefault = "default"
)

// SplitMode returns what a hub's settings say about split mode at a site. If they say nothing, both
// results are false. Either table may be nil.
func SplitMode(fleet, site *config.Sites) (on, off bool) {
	for _, table := range [...]*config.Sites{site, fleet} {
		if table == nil || table.Split == nil {
			continue
		}
		if enabled := table.Split.Enabled; enabled != nil {
			return *enabled, !*enabled
		}
		on = true
	}
	return on, false
}

// IsPending reports whether a site has yet to decide on its settings, which may be nil.
func IsPending(s *status.Settings) bool {
	return s != nil &&
		(s.State == status.SettingsBehind || s.State == status.SettingsUnknown || s.State == status.SettingsTrying)
}

// A layer holds the values that one source sets.
type layer struct {
	source string
	values map[string]string
}

// Describe returns the settings that a hub has for a peer, or for the fleet if that is nil.
func Describe(hub *config.Config, peer *config.Peer) []status.Setting {
	fleet := sitesLayer(SourceFleet, hub.Sites)
	fleet.putBill(hub.PeerBudget, hub.Price, hub.BillingDay)
	isFleet := peer == nil
	if isFleet {
		peer = &config.Peer{Reach: cmp.Or(hub.Enrol, new(config.Enrol)).Reach}
	}
	site := siteLayer(peer)
	hubs := fleet
	if peer.Site != nil && peer.Site.Hubs != nil { // A site's list replaces the fleet's as a whole.
		hubs = site
	}
	if on, _ := SplitMode(hub.Sites, peer.Site); on { // A table without the key also turns it on.
		implied := site
		if hub.Sites != nil && hub.Sites.Split != nil {
			implied = fleet
		}
		if site.values[sitekeys.SplitEnabled] == "" {
			implied.values[sitekeys.SplitEnabled] = "true"
		}
	}
	all := resolve(site, fleet)
	completeAccess(all, AccessOf(hub, peer.Site).At(peer), peer.Reach)
	all = slices.DeleteFunc(all, func(s status.Setting) bool {
		return IsPageKey(s.Key) || (s.Key == keyStrict && isFleet)
	})
	for _, key := range slices.Sorted(maps.Keys(hubs.values)) {
		if Table(key) == sitekeys.Hubs {
			all = append(all, status.Setting{Key: key, Value: hubs.values[key], Source: hubs.source})
		}
	}
	return all
}

// completeAccess puts all of a site's destinations and routes in place of those that its settings list.
func completeAccess(all []status.Setting, a Access, ownReach []string) {
	for i := range all {
		switch s := &all[i]; {
		case s.Key == KeyReach:
			s.Value = sitekeys.ListText(a.Reach(ownReach))
		case s.Key == KeyRoutes && (s.Value == "" || a.addsRoutes()):
			s.Value = sitekeys.ListText(texts(a.sentRoutes()))
			if s.Source == SourceDefault && a.addsRoutes() {
				s.Source = Find(all, KeyReach).Source
			}
		}
	}
}

// Overrides reports whether a peer has its own value for a key that [Describe] lists.
func Overrides(peer *config.Peer, key string) bool {
	if Table(key) == sitekeys.Hubs {
		return peer.Site != nil && peer.Site.Hubs != nil
	}
	return key != KeyReach && siteLayer(peer).values[key] != "" // A site's reach adds to the fleet's.
}

// DescribeLocal returns the settings that a gateway uses itself. The configuration inEffect is its own
// with the settings of its hub.
func DescribeLocal(own, inEffect *config.Config) []status.Setting {
	local := localLayer(SourceLocal, own)
	received := localLayer(SourceHub, inEffect)
	maps.Copy(local.values, PageSettings(own))
	if own.Split != nil && inEffect.Split == nil {
		delete(local.values, sitekeys.SplitEnabled)
		received.values[sitekeys.SplitEnabled] = "false"
	}
	merged := layer{source: SourceMerged}
	if own.Protocols != nil && !slices.Equal(own.Protocols, inEffect.Protocols) {
		merged.values = map[string]string{sitekeys.Protocols: sitekeys.ListText(inEffect.Protocols)}
	}
	if on, _ := SplitMode(own.Sites, nil); on && own.Split == nil {
		return resolveLocal(merged, local, received, layer{
			SourceFleet,
			map[string]string{sitekeys.SplitEnabled: "true"},
		})
	}
	return resolveLocal(merged, local, received)
}

func resolveLocal(layers ...layer) []status.Setting {
	return slices.DeleteFunc(resolve(layers...), func(s status.Setting) bool {
		return find(s.Key).Rule == sitekeys.HubOnly || s.Key == keyStrict
	})
}

// resolve takes each key's value from the first layer that has one, or else gives it its default.
func resolve(layers ...layer) []status.Setting {
	first := func(key string) status.Setting {
		for _, l := range layers {
			if value := l.values[key]; value != "" {
				return status.Setting{Key: key, Value: value, Source: l.source}
			}
		}
		return status.Setting{Key: key, Source: SourceDefault}
	}
	// Some defaults depend on these values, which are valid or empty.
	basis := &config.Config{Profile: config.Profile(first(sitekeys.Profile).Value), Split: new(config.Split)}
	_ = basis.Window.UnmarshalText([]byte(first("window").Value))
	_ = basis.Split.Window.UnmarshalText([]byte(first("split.window").Value))
	layers = append(layers, defaults(basis))
	all := make([]status.Setting, len(keys))
	for i, k := range keys {
		all[i] = first(k.Name)
	}
	return all
}

func defaults(basis *config.Config) layer {
	l := layer{SourceDefault, map[string]string{}}
	for _, k := range keys {
		if k.Default != nil {
			l.values[k.Name] = k.Default(basis)
		}
	}
	return l
}

func siteLayer(peer *config.Peer) layer {
	l := sitesLayer(SourceSite, peer.Site)
	l.putBill(peer.Budget, peer.Price, nil)
	if peer.StrictIdentities {
		l.values[keyStrict] = "true"
	}
	return l
}

func localLayer(source string, c *config.Config) layer {
	l := sitesLayer(source, sitekeys.Own(c))
	l.putBill(c.Budget, c.Price, c.BillingDay)
	return l
}

// sitesLayer returns the values of a table, which may be nil.
func sitesLayer(source string, s *config.Sites) layer {
	s = cmp.Or(s, new(config.Sites))
	l := layer{source, map[string]string{}}
	for _, k := range sitekeys.All {
		if k.Kind != sitekeys.Tables {
			l.values[k.Name] = k.Text(s)
		}
	}
	for _, hub := range s.Hubs {
		l.values["hub."+hub.Name+".endpoint"] = hub.Endpoint
		l.values["hub."+hub.Name+".fingerprint"] = sitekeys.ListText(hub.Fingerprint)
	}
	return l
}

func (l layer) putBill(budget bill.Budget, price bill.Price, day *bill.Day) {
	l.values[keyBudget] = text(budget)
	l.values[keyPrice] = text(price)
	if day != nil {
		l.values[keyDay] = fmt.Sprint(int(*day))
	}
}

func text(v encoding.TextMarshaler) string {
	b, _ := v.MarshalText() // Budgets and prices cannot fail.
	return string(b)
}
