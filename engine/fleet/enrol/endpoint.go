package enrol

import (
	"fmt"
	"slices"

	"sheaf/engine/config"
	"sheaf/tunnel"
)

// checkOwnEndpoint fails if the [enrol] table is a copy of another hub's. A token would then pin this
// hub's key, but lead to the other hub. Using this hub's endpoint instead would not be safe, because both
// hubs would assign the same tunnel addresses.
func checkOwnEndpoint(cfg *config.Config, own tunnel.Fingerprint) error {
	e := cfg.Enrol
	// The tables in [enrol] list the other hubs, and those in [sites] list all.
	hubs := append([]config.EnrolHub{{Name: e.HubName(), Endpoint: e.Endpoint}}, e.Hubs...)
	if cfg.Sites != nil && len(cfg.Sites.Hubs) > 0 {
		hubs = cfg.Sites.Hubs
	}
	var this, other *config.EnrolHub
	for _, hub := range hubs {
		keys, _ := hub.Fingerprint.Parse() // An entry without valid keys is not this hub's.
		switch isOwn := slices.Contains(keys, own); {
		case isOwn && hub.Endpoint == e.Endpoint:
			return nil
		case isOwn:
			this = &hub
		case hub.Endpoint == e.Endpoint:
			other = &hub
		}
	}
	// Under the same name, only the key has been replaced.
	if this == nil && other != nil && other.Name != e.HubName() {
		return fmt.Errorf(
			"this hub's key is not in the list of hubs in [sites], and its tokens would lead to the hub %q at %s: invite the site there",
			other.Name, other.Endpoint)
	}
	if this == nil || other == nil {
		return nil
	}
	return fmt.Errorf("this is the hub %q, but its [enrol] table belongs to the hub %q at %s: "+
		"invite the site there and copy its peer file here, "+
		"or give this hub its own name, endpoint and pool in [enrol], as in examples/hubs/hub.toml",
		this.Name, other.Name, other.Endpoint)
}
