package compat

import (
	"strings"
	"testing"
)

// Site settings at one end do not disturb a release that has none, and a hub says which sites are too old.
func TestSettingsWithAnEarlierRelease(t *testing.T) {
	requireOptIn(t)
	r := release{commit: "789a015"}
	old, tree := compile(t, r, checkout(t, r.commit)), compile(t, release{}, "../..")
	t.Run("new hub", func(t *testing.T) {
		p := newPair(t, old, tree, "quic")
		writeFile(t, p.dir, "hub.toml", readFile(t, p.path("hub.toml"))+"[sites]\nprofile = 'metered'\n")
		hub := p.start(t, tree, "hub")
		_, err := p.connect(t, old)
		must(t, err)
		text, err := hub.sheaf("peer", "list", "--control", hub.control)
		must(t, err)
		if !strings.Contains(text, "settings: 1 too-old") {
			t.Errorf("the list does not say that the site is too old:\n%s", text)
		}
	})
	t.Run("new site", func(t *testing.T) {
		p := newPair(t, old, tree, "quic")
		writeFile(t, p.dir, "site.toml", "settings_from = 'hub'\n"+readFile(t, p.path("site.toml")))
		p.start(t, old, "hub")
		_, err := p.connect(t, tree)
		must(t, err)
	})
}
