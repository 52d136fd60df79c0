package set

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"sheaf/engine"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/display"
)

var sources = map[string]string{
	setkeys.SourceSite:    "set for this site",
	setkeys.SourceFleet:   "set for all sites",
	setkeys.SourceLocal:   "this gateway's file",
	setkeys.SourceHub:     "the hub",
	setkeys.SourceMerged:  "this gateway's file and the hub",
	setkeys.SourceDefault: "default",
}

// defaultNote qualifies the defaults that a hub shows, because a site reports only the keys in which it
// differs from a setting.
const defaultNote = `A default applies unless the site's own file sets the key. "sheaf set" on the site shows that.`

// show writes the settings in effect, and the sites that deviate from them.
func (c *command) show(ctx context.Context) error {
	inEffect, err := c.inEffect(ctx)
	if err != nil {
		return err
	}
	peers, err := c.peers(ctx)
	if err != nil {
		return err
	}
	var kept []string
	if c.scope.Site != "" && len(peers) == 1 && peers[0].Settings != nil {
		kept = peers[0].Settings.Local
	}
	fmt.Fprintf(c.out, "Settings for %s, in %s:\n", c.whom(), c.file.Path)
	writeSettings(c.out, inEffect, kept)
	switch {
	case c.client == nil:
		fmt.Fprintln(c.out, "No gateway answered, so these are the settings with which it would start.")
	case !c.agreesWithFile(inEffect):
		fmt.Fprintf(c.out, "The files differ from these settings of the running gateway. \"%s\" applies them.\n",
			c.shell.Here("sheaf reload"))
	}
	if c.scope.Local {
		return nil
	}
	fmt.Fprintln(c.out, defaultNote)
	c.writeOverrides(keysOf(inEffect))
	c.writeSites(slices.DeleteFunc(peers, func(p status.PeerSummary) bool { return p.Settings == nil }), nil)
	return nil
}

func keysOf(all []status.Setting) (keys []string) {
	for _, s := range all {
		keys = append(keys, s.Key)
	}
	return keys
}

// writeSettings writes a table of settings. The site has its own values for the keys or tables in kept.
func writeSettings(w io.Writer, all []status.Setting, kept []string) {
	t := display.NewTable("key", "value", "source")
	for _, s := range all {
		source := sources[s.Source]
		if s.Source != setkeys.SourceDefault && slices.Contains(kept, setkeys.Table(s.Key)) {
			source += ", but the site keeps its own " + setkeys.Table(s.Key)
		}
		t.Add(s.Key, display.OrDash(s.Value), source)
	}
	if len(all) > 0 {
		t.Write(w)
		fmt.Fprintln(w)
	}
}

// overrides returns, by site, those of the keys that are set for that site alone. It is empty unless
// the scope is the fleet.
func (c *command) overrides(keys []string) map[string][]string {
	if c.scope != (setkeys.Scope{}) || len(keys) == 0 {
		return nil
	}
	found := map[string][]string{}
	peers, _ := engine.InspectPeers(c.cfg) // A bad file is not in effect.
	for i := range peers {
		for _, key := range keys {
			if name := peers[i].Name; setkeys.Overrides(&peers[i], key) && !slices.Contains(found[name], key) {
				found[name] = append(found[name], key)
			}
		}
	}
	return found
}

// limits returns, by site, why the keys lack their full effect there. Without keys, all count.
func (c *command) limits(keys []string) map[string][]string {
	if keys == nil {
		keys = setkeys.Names()
	}
	found := map[string][]string{}
	peers, _ := engine.InspectPeers(c.cfg) // A bad file is not in effect.
	for i := range peers {
		found[peers[i].Name] = slices.Concat(
			setkeys.Limits(c.cfg, &peers[i], keys, c.shell),
			c.adoptionLimits(),
			c.remaining.limits(peers[i].Name),
		)
	}
	return found
}

func (c *command) writeOverrides(keys []string) {
	var sites []string
	for name, own := range c.overrides(keys) {
		sites = append(sites, fmt.Sprintf("%s (%s)", name, strings.Join(own, ", ")))
	}
	writeGroup(c.out, "Set differently with --site", sites)
}
