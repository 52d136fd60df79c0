package rotate

import (
	"fmt"
	"slices"

	"sheaf/engine"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// An announcement says which of a hub's settings have its new key.
type announcement struct {
	// listed is set if the fleet's list of hubs has this one, and own says the same of the peers' own lists.
	listed bool
	own    map[string]bool
	// changed is set if a file had to be changed for that, and created if the fleet had no list.
	changed, created bool
	severalHubs      bool
}

// reaches reports whether a peer's settings have the new key.
func (a *announcement) reaches(peer string) bool {
	if listed, ok := a.own[peer]; ok {
		return listed
	}
	return a.listed
}

// announce makes current the hub's only fingerprint in every list of hubs that it sends, and passes each
// changed file to save. If the fleet has no list, it gets one from [enrol].
func announce(
	path string,
	cfg *engine.Config,
	previous []tunnel.Fingerprint,
	current tunnel.Fingerprint,
	save func(*setkeys.File) error,
) (announcement, error) {
	a := announcement{own: map[string]bool{}}
	keys := append(slices.Clone(previous), current)
	edit := func(scope setkeys.Scope, name string) error {
		f, err := withFingerprint(path, cfg, scope, name, current)
		if err != nil {
			return err
		}
		a.severalHubs = a.severalHubs || f.HasSeveralHubs()
		if !f.IsChanged() {
			return nil
		}
		a.changed = true
		return save(f)
	}
	var name string
	if cfg.Sites != nil && len(cfg.Sites.Hubs) > 0 {
		name = nameOf(cfg.Sites.Hubs, keys)
	} else if cfg.Enrol != nil {
		name = cfg.Enrol.HubName()
		a.created = true
	}
	a.listed = name != ""
	if a.listed {
		if err := edit(setkeys.Scope{}, name); err != nil {
			return a, err
		}
	}
	peers, _ := engine.InspectPeers(cfg) // A bad peer file does not stand in the way of other sites.
	for _, p := range peers {
		if p.Site == nil || p.Site.Hubs == nil {
			continue
		}
		name := nameOf(p.Site.Hubs, keys)
		a.own[p.Name] = name != ""
		if name == "" {
			continue
		}
		if err := edit(setkeys.Scope{Site: p.Name}, name); err != nil {
			return a, err
		}
	}
	return a, nil
}

// dryRun makes announce leave the files as they are.
func dryRun(*setkeys.File) error { return nil }

// nameOf returns the name of the hub that has one of the keys, or "".
func nameOf(hubs []engine.EnrolHub, keys []tunnel.Fingerprint) string {
	for _, hub := range hubs {
		listed, _ := hub.Fingerprint.Parse() // The configuration has been validated.
		if slices.ContainsFunc(listed, func(f tunnel.Fingerprint) bool { return slices.Contains(keys, f) }) {
			return hub.Name
		}
	}
	return ""
}

// withFingerprint returns the file of a scope, in whose text the named hub has only the given key.
func withFingerprint(
	path string, cfg *engine.Config, scope setkeys.Scope, name string, key tunnel.Fingerprint,
) (*setkeys.File, error) {
	change, err := setkeys.ParseSet(fmt.Sprintf("hub.%s.fingerprint=%v", name, key))
	if err != nil {
		return nil, err
	}
	f, err := setkeys.Open(path, cfg, scope)
	if err != nil {
		return nil, err
	}
	isDone := func(s status.Setting) bool { return s.Key == "hub."+name+".fingerprint" && s.Value == key.String() }
	if slices.ContainsFunc(f.Settings(), isDone) {
		return f, nil
	}
	if err := f.Change([]setkeys.Change{change}); err != nil {
		return nil, fmt.Errorf("%s: %w", f.Path, err)
	}
	return f, nil
}
