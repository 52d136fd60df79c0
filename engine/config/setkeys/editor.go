package setkeys

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strings"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/config/sitekeys"
)

// An editor applies changes to the text of a File. It keeps the first error, and then does nothing more.
type editor struct {
	file *File
	text string
	err  error
	// hubs lists the scope's own hub tables in the order of the text.
	hubs []config.EnrolHub
	// lists has the list keys that earlier changes have written. Nil stands for a removed key.
	lists map[string][]string
	// ownLists has the adopt key of each site that the changes include.
	ownLists map[string][]string
	// withdrawn lists the destinations to take from the reach that sites are created with.
	withdrawn []string
}

func newEditor(f *File) *editor {
	e := &editor{file: f, text: f.text, lists: map[string][]string{}, ownLists: maps.Clone(f.ownLists)}
	e.hubs = append(e.hubs, e.sites().Hubs...)
	return e
}

// sites returns the scope's [sites] or site table, as it was before the changes.
func (e *editor) sites() *config.Sites {
	if peer := e.file.peer; peer != nil {
		return cmp.Or(peer.Site, new(config.Sites))
	}
	return cmp.Or(e.file.cfg.Sites, new(config.Sites))
}

// place returns where a key is written. The fleet's and local keys get headers, and a site's are dotted.
func (e *editor) place(name string) (table, key string) {
	switch scope := e.file.scope; {
	case scope.Site != "" && IsSent(name):
		return e.file.table, "site." + name
	case scope.Site != "":
		return e.file.table, name
	case !scope.Local && IsSent(name):
		name = "sites." + name
	case !scope.Local && name == keyBudget:
		name = "peer_budget"
	}
	dot := strings.LastIndexByte(name, '.')
	return name[:max(dot, 0)], name[dot+1:]
}

func (e *editor) path(name string) string {
	table, key := e.place(name)
	return strings.TrimPrefix(table+"."+key, ".")
}

func (e *editor) edit(do func(text string) (string, error)) {
	if e.err == nil {
		e.text, e.err = do(e.text)
	}
}

func (e *editor) fail(err error) { e.err = cmp.Or(e.err, err) }

func (e *editor) setIn(table, key, value string) {
	e.edit(func(text string) (string, error) { return configedit.Set(text, table, key, value) })
}

func (e *editor) set(name, value string) {
	table, key := e.place(name)
	e.setIn(table, key, value)
}

func (e *editor) unset(path string) {
	e.edit(func(text string) (string, error) { return configedit.Unset(text, path) })
}

func (e *editor) apply(c Change) {
	scope := e.file.scope
	key := find(c.Key)
	switch {
	case scope.Site != "" && key.FleetOnly:
		e.fail(fmt.Errorf("%s is the same for all sites: leave out --site", c.Key))
	case scope.Site == "" && c.Key == keyStrict:
		e.fail(fmt.Errorf("the hub has %s for each site: set it there, with --site NAME", c.Key))
	case scope.Local && c.Key == KeyAdopt:
		e.fail(errOnlyHubAdopts)
	case scope.Local && key.Rule == sitekeys.HubOnly:
		e.fail(fmt.Errorf("only a hub sets %s, for its sites", c.Key))
	case !scope.Local && IsPageKey(c.Key):
		e.fail(fmt.Errorf("%s belongs to this gateway's own status page: set it without --site and without the sites' keys",
			c.Key))
	case c.Key == sitekeys.Hubs:
		e.applyHub(c)
	case scope.Local && c.Key == sitekeys.SplitEnabled:
		e.switchLocalSplit(c.value == "true")
	case c.Key == KeyAdopt:
		e.editAdopt(c)
	case key.Kind == sitekeys.Set:
		e.editList(c)
	case c.Removes():
		e.remove(c.Key)
	default:
		e.put(c.Key, c.value)
	}
}

func (e *editor) isFleet() bool { return e.file.scope == Scope{} }

func (e *editor) put(key, value string) {
	// The first key of a split table turns split mode on. Saying so keeps it on when that key is removed.
	inherited := e.file.peer != nil && e.file.cfg.Sites != nil && e.file.cfg.Sites.Split != nil
	if Table(key) == sitekeys.Split && !e.file.scope.Local &&
		!inherited && !configedit.Has(e.text, e.path(sitekeys.Split)) {
		e.set(sitekeys.SplitEnabled, "true")
	}
	e.set(key, value)
	if key == sitekeys.Profile && e.isFleet() { // A link needs the profile at both ends.
		e.setIn("", sitekeys.Profile, value)
	}
}

func (e *editor) remove(key string) {
	e.unset(e.path(key))
	if fleet := e.sites().Profile; key == sitekeys.Profile &&
		e.isFleet() && fleet != "" && fleet == e.file.cfg.Profile {
		e.unset(sitekeys.Profile)
	}
	if table := e.path(sitekeys.Split); key == sitekeys.SplitEnabled && configedit.IsEmpty(e.text, table) {
		// An empty table would mean on.
		e.unset(table)
	}
}

// switchLocalSplit adds or removes the [split] table, which has no key for that.
func (e *editor) switchLocalSplit(on bool) {
	switch {
	case on:
		e.edit(func(text string) (string, error) { return configedit.AddTable(text, sitekeys.Split) })
	case configedit.IsEmpty(e.text, sitekeys.Split):
		e.unset(sitekeys.Split)
	default:
		e.fail(errors.New("the keys in this gateway's [split] table keep split mode on: remove them all with --unset split"))
	}
}

// raiseSerial makes the sites prefer the new settings to those that they have from another hub.
func (e *editor) raiseSerial() { e.set(sitekeys.Serial, fmt.Sprint(uint64(e.sites().Serial)+1)) }
