package setkeys

import (
	"errors"
	"fmt"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/config/sitekeys"
	"sheaf/internal/base/brokeraddr"
)

// KeyAdopt lists the servers whose connections the sites move into the tunnel.
const KeyAdopt = sitekeys.Adopt

// Adopted returns the adopt key that applies to a site with the given site table, in its standard spelling.
// The table is nil for the fleet.
func Adopted(hub *config.Config, site *config.Sites) []string {
	list, _ := canonicalServers(sitekeys.Overlay(hub.Sites, site).Adopt) // The configuration has been validated.
	return list
}

// Adopted returns what the text adopts for the sites in the scope.
func (f *File) Adopted() []string {
	if f.peer == nil {
		return Adopted(f.cfg, nil)
	}
	return Adopted(f.cfg, f.peer.Site)
}

// Adopts returns the servers that the change adopts, in their standard spelling.
func (c Change) Adopts() []string {
	if c.Key != KeyAdopt || c.op == opSubtract {
		return nil
	}
	return c.items()
}

// canonicalServers returns a list of servers in their standard spelling, and without repetitions.
func canonicalServers(list []string) (all []string, _ error) {
	for _, text := range list {
		server, err := brokeraddr.Canonical(text)
		if err != nil {
			return nil, err
		}
		all = append(all, server)
	}
	return union(nil, all), nil
}

// IncludeSites makes a fleet's adopt+=, adopt-= and reach-= apply also to those of the peers that have a list of their
// own. One command thereby follows a pilot with the roll-out, or gives a server back everywhere.
func (f *File) IncludeSites(peers []config.Peer) {
	if f.scope != (Scope{}) {
		return
	}
	f.included = peers
	f.ownLists = map[string][]string{}
	for i := range peers {
		if site := peers[i].Site; site != nil && site.Adopt != nil {
			f.ownLists[peers[i].Name] = Adopted(f.cfg, site)
		}
	}
}

// editAdopt changes the scope's list, and the lists of the included sites.
func (e *editor) editAdopt(c Change) {
	before := e.currentList(KeyAdopt)
	after := c.items()
	switch c.op {
	case opAdd:
		after = union(before, c.items())
		added := without(after, before)
		for site, own := range e.ownLists { // A site that has been left out of a server stays so.
			e.ownLists[site] = union(own, added)
		}
	case opSubtract:
		known := before
		after = without(before, c.items())
		for site, own := range e.ownLists {
			known = union(known, own)
			e.ownLists[site] = without(own, c.items())
		}
		_, err := c.subtractFrom(known)
		e.fail(err)
	}
	var inherited []string
	if !e.isFleet() {
		inherited = Adopted(e.file.cfg, nil)
	}
	if c.Removes() {
		after = inherited
	}
	e.lists[KeyAdopt] = after
	if isSameSet(after, inherited) {
		e.remove(KeyAdopt)
	} else {
		e.set(KeyAdopt, quoteList(after))
	}
}

// changeSites writes the lists of the included sites. A list that now equals the fleet's is removed.
func (f *File) changeSites(e *editor) error {
	if _, edited := e.lists[KeyAdopt]; !edited {
		return nil
	}
	for site, list := range e.ownLists {
		if slices.Equal(list, f.ownLists[site]) && !isSameSet(list, f.Adopted()) {
			continue
		}
		assign := func(e *editor) { e.editAdopt(Change{Key: KeyAdopt, value: quoteList(list)}) }
		if err := f.changeSite(site, assign); err != nil {
			return fmt.Errorf("site %q: %w", site, err)
		}
		f.ChangedSites = append(f.ChangedSites, site)
	}
	e.text = f.text
	return nil
}

// changeSite edits the file or the table of an included site.
func (f *File) changeSite(name string, edit func(*editor)) error {
	site, err := Open(f.Path, f.loaded, Scope{Site: name})
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(f.otherFiles, func(other *File) bool { return other.scope.Site == name }); i >= 0 {
		site = f.otherFiles[i]
		f.otherFiles = slices.Delete(f.otherFiles, i, i+1)
	}
	site.cfg = f.cfg
	if !site.IsPeerFile {
		site.text = f.text
	}
	e := newEditor(site)
	edit(e)
	if err := site.accept(e); err != nil {
		return err
	}
	if site.IsPeerFile {
		f.otherFiles = append(f.otherFiles, site)
	} else {
		f.text = site.text
		f.cfg = site.cfg
	}
	return nil
}

// errOnlyHubAdopts answers an attempt to set adopt in a gateway's own file.
var errOnlyHubAdopts = errors.New(
	"only a hub sets adopt, for its sites; a site declines it with the line adopt = false in its own file")

func without(list, items []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(item string) bool { return slices.Contains(items, item) })
}

func isSameSet(a, b []string) bool { return len(without(a, b))+len(without(b, a)) == 0 }
