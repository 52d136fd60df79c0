// Package sitekeys lists the keys that a hub can set for its sites, in one table.
//
// The document that a hub sends, the site's merge and its report, "sheaf set" and replay all follow
// that table. A new key needs a field in [config.Sites], a row here and, if a site's own file can
// have it too, a field with the same name in [config.Config].
package sitekeys

import (
	"slices"
	"strings"

	"sheaf/engine/aggregate"
	"sheaf/engine/config"
)

// These are the names of the keys and tables that have code of their own.
const (
	Serial       = "serial"
	Hubs         = "hub"
	Routes       = "routes"
	Reach        = "reach"
	Profile      = "profile"
	Split        = "split"
	SplitEnabled = "split.enabled"
	SplitServer  = "split.server"
	Heartbeat    = "split.heartbeat"
	Protocols    = "protocols"
	Adopt        = "adopt"
)

// All has the keys in the order of a document. That order is part of the document's hash, and must not change.
var All = []Key{
	{Name: Serial, Kind: Number, Rule: HubOnly, Default: constant("0")},
	{Name: Hubs, Kind: Tables, Rule: HubOnly, Kept: KeptHubs, member: "hubs"},
	{Name: Routes, Kind: Set, Rule: HubOnly, Kept: KeptRoutes},
	{Name: Reach, StaysAtHub: true, Kind: Set, Rule: HubOnly},
	{Name: Profile, Kept: 1 << 2, Default: constant(string(config.ProfileDefault))},
	{
		Name:    "window",
		Kept:    1 << 3,
		Default: func(c *config.Config) string { return c.Times().Window.String() },
	},
	{Name: "quiet", Kept: 1 << 4, Default: constant(aggregate.Defaults().Quiet.String())},
	{
		Name:    "ack_wait",
		Kept:    1 << 5,
		Default: func(c *config.Config) string { return c.Times().AckWait.String() },
	},
	{
		Name:    "ping_wait",
		Kept:    1 << 6,
		Default: func(c *config.Config) string { return c.Times().PingWait.String() },
	},
	{Name: SplitEnabled, Kind: Switch, Rule: Combined, Kept: KeptSplit, Default: constant("false")},
	{Name: "split.window", Kept: KeptSplit, Default: splitWindow},
	{Name: "split.confirm_window", Kept: KeptSplit, Default: confirmWindow},
	{Name: "split.urgent", Kind: List, Kept: KeptSplit},
	{Name: SplitServer, Kind: Words, Kept: KeptSplit},
	{
		Name:    Heartbeat,
		Kept:    KeptSplit,
		Default: func(c *config.Config) string { return c.SplitHeartbeat().String() },
	},
	{Name: Protocols, Kind: Set, Rule: Combined, Kept: KeptProtocols, FleetOnly: true},
	{Name: Adopt, StaysAtHub: true, Kind: Set, Rule: HubOnly, Kept: KeptAdopt},
	{Name: "adopt.servers", Kind: Tables, Rule: HubOnly, derived: "Adopted"},
	{Name: "adopt.from", Kind: Tables, Rule: HubOnly, derived: "AdoptedFrom"},
}

// A Key is one row of the table.
type Key struct {
	// Name is the key's path in a [sites] table.
	Name string
	// StaysAtHub is set for a key that no document has.
	StaysAtHub bool
	Kind       Kind
	Rule       Rule
	// FleetOnly is set if the key must be the same for all sites.
	FleetOnly bool
	// Kept is the bit with which a site reports that it differs from the hub's value.
	Kept Kept
	// Default returns the value that applies if the key is not set. It may be nil. Its configuration
	// has a [split] table, and the keys that are set.
	Default func(*config.Config) string

	// member is the key's name in a document, if that differs from Name.
	member string
	// derived names the field of a key that no file has, because the hub derives it from another.
	derived string
}

// A Kind says how a key's value is written on the command line.
type Kind int

// These are the kinds of value.
const (
	Text   Kind = iota
	Number      // A Number is an integer.
	Switch      // A Switch is true or false.
	List        // A List has commas between its items.
	Words       // Words are a list whose items contain no spaces, which can therefore separate them.
	Set         // A Set is a list of words to which += and -= apply.
	Tables      // Tables are not written as one value.
)

// A Rule says how the hub's value meets the site's own file.
type Rule int

// These are the rules.
const (
	OwnWins  Rule = iota // The site's file can have the same key, which then wins.
	Combined             // The site's file can have its own value, and special code combines the two.
	HubOnly              // The site's file has no such key.
)

// Find returns the key with a name.
func Find(name string) (Key, bool) {
	i := slices.IndexFunc(All, func(k Key) bool { return k.Name == name })
	if i < 0 {
		return Key{}, false
	}
	return All[i], true
}

// Table returns the first part of a key's name, which is how a site names what it keeps its own value of.
func Table(name string) string {
	table, _, _ := strings.Cut(name, ".")
	return table
}

func constant(value string) func(*config.Config) string {
	return func(*config.Config) string { return value }
}

func splitWindow(c *config.Config) string {
	window, _ := c.SplitWindows()
	return window.String()
}

func confirmWindow(c *config.Config) string {
	_, window := c.SplitWindows()
	return window.String()
}
