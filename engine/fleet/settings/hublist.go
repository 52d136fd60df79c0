package settings

import (
	"slices"
	"strings"

	"sheaf/engine/config"
)

// A hubList has the names, endpoints and keys of a site's hubs.
//
// A site cannot write its own file, so that file goes out of date when a hub moves or changes its key.
// The site therefore keeps the last list that has worked, even when its hub withdraws the settings.
type hubList []config.EnrolHub

// fileHubs returns the hubs in a site's own configuration.
func fileHubs(c *config.Config) (list hubList) {
	hubs, _ := localHubs(c)
	for _, p := range hubs {
		list = append(list, config.EnrolHub{Name: p.Name, Endpoint: p.Endpoint, Fingerprint: canonical(p.Fingerprint)})
	}
	return list
}

// hash returns a text that changes with any of the names, endpoints or keys. Records store it.
func (l hubList) hash() string {
	var hubs []config.Peer
	for _, hub := range l {
		hubs = append(hubs, config.Peer{Name: hub.Name, Endpoint: hub.Endpoint, Fingerprint: hub.Fingerprint})
	}
	return newDocument([]byte(strings.Join(addressesOf(hubs), "\n"))).id.String()
}

// find returns the entry that has the name of a hub, or else one of its keys, or nil.
func (l hubList) find(hub config.EnrolHub) *config.EnrolHub {
	i := slices.IndexFunc(l, func(h config.EnrolHub) bool { return h.Name == hub.Name })
	if i < 0 {
		i = slices.IndexFunc(l, func(h config.EnrolHub) bool { return shareKey(h.Fingerprint, hub.Fingerprint) })
	}
	if i < 0 {
		return nil
	}
	return &l[i]
}

func shareKey(a, b config.Fingerprints) bool {
	others := canonical(b)
	return slices.ContainsFunc(canonical(a), func(key string) bool { return slices.Contains(others, key) })
}

// fallbackFor returns the learned hubs that a site uses while its settings list none. Those that its file
// does not have are withdrawn, unless they have replaced all that it has.
func (l hubList) fallbackFor(file hubList) hubList {
	own := slices.DeleteFunc(slices.Clone(l), func(hub config.EnrolHub) bool { return file.find(hub) == nil })
	if len(own) == 0 {
		return l
	}
	return own
}

// edited applies an edit of the site's file to the learned hubs. What was edited comes from the file, and
// the rest stays as it was learned, so a new endpoint does not bring back a retired key. Hubs that the
// file does not have are dropped.
//
// An edited key may follow the theft of a hub's key, so no key that is only learned outlasts it.
// Either the learned endpoints or the file's may then be the right ones, and other has the latter.
func (l hubList) edited(before, after hubList) (hubs, other hubList) {
	if len(l) == 0 || len(before) == 0 {
		return nil, nil
	}
	rekeyed := slices.ContainsFunc(after, func(hub config.EnrolHub) bool {
		old := before.find(hub)
		return old != nil && !slices.Equal(old.Fingerprint, hub.Fingerprint)
	})
	for _, written := range after {
		hub, keep := l.edit(before, written)
		if keep && (!rekeyed || shareKey(hub.Fingerprint, written.Fingerprint)) {
			hubs = append(hubs, hub)
			other = append(other, written)
		}
	}
	if len(hubs) == 0 { // Only hubs that the site no longer uses are left in the file.
		return l, nil
	}
	if !rekeyed || other.hash() == hubs.hash() {
		return hubs, nil
	}
	return hubs, other
}

// edit returns what the site should use for one hub of its edited file. It reports false for a hub that
// was not edited, and that the learned list has left out.
func (l hubList) edit(before hubList, written config.EnrolHub) (hub config.EnrolHub, keep bool) {
	old := before.find(written)
	if old == nil {
		return written, true
	}
	sameEndpoint := old.Endpoint == written.Endpoint
	sameKeys := slices.Equal(old.Fingerprint, written.Fingerprint)
	learned := l.find(*old)
	if learned == nil && len(before) == 1 { // Another hub has taken its place.
		learned = &l[0]
	}
	if learned == nil {
		return written, !sameEndpoint || !sameKeys
	}
	hub = written
	if sameEndpoint {
		hub.Endpoint = learned.Endpoint
	}
	if sameKeys {
		hub.Fingerprint = learned.Fingerprint
	}
	return hub, true
}
