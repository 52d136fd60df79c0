// Package setkeys implements the keys of "sheaf set": how their values are spelled, where they are
// written in a gateway's files, and which value is in effect.
//
// A key has one of three scopes. The fleet's are in the hub's [sites] table, a site's are in its
// peer's site table and override those, and local ones are the keys of that name in a gateway's own
// file. The keys of the bill stay at the hub, and are not sent to the sites.
package setkeys

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/pelletier/go-toml/v2"

	"sheaf/engine/config"
	"sheaf/engine/config/sitekeys"
	"sheaf/internal/base/quantity"
	"sheaf/internal/base/usertext"
)

// These keys make up a site's [Access].
const (
	KeyReach  = sitekeys.Reach
	KeyRoutes = sitekeys.Routes
)

// These keys of the bill stay at the hub.
const (
	keyBudget = "budget"
	keyPrice  = "price"
	keyDay    = "billing_day"
)

// keyStrict is a key of a site's peer table, and of no other scope.
const keyStrict = "strict_identities"

// unsentKeys are the keys of the command that no [sites] table has.
var unsentKeys = []sitekeys.Key{
	{Name: keyBudget},
	{Name: keyPrice},
	{Name: keyDay, Kind: sitekeys.Number, FleetOnly: true, Default: func(*config.Config) string { return "1" }},
	{Name: keyStrict, Kind: sitekeys.Switch, Default: func(*config.Config) string { return "false" }},
	{Name: KeyPage},
	{Name: KeyPageToken},
}

// These keys belong to the [[adoption]] tables of the servers that the same command adopts.
const (
	KeySign            = "sign"
	KeyDeviceAddresses = "device_addresses"
	// KeyClientCA can only be removed, because flags set it.
	KeyClientCA = "client_ca"
)

// keys has the names that the command accepts, in the order in which settings are shown. The keys of the hubs
// are not listed, because they contain a hub's name.
var keys = func() []sitekeys.Key {
	var own, hubOnly []sitekeys.Key
	for _, k := range sitekeys.All {
		switch {
		case k.Kind == sitekeys.Tables:
		case k.Rule == sitekeys.HubOnly:
			hubOnly = append(hubOnly, k)
		default:
			own = append(own, k)
		}
	}
	slices.Reverse(hubOnly) // That puts the serial number last.
	return slices.Concat(own, hubOnly, unsentKeys)
}()

// find returns the key with a name, or the zero value.
func find(name string) sitekeys.Key {
	if i := slices.IndexFunc(unsentKeys, func(k sitekeys.Key) bool { return k.Name == name }); i >= 0 {
		return unsentKeys[i]
	}
	k, _ := sitekeys.Find(name)
	return k
}

var hubFields = map[string]sitekeys.Kind{"endpoint": sitekeys.Text, "fingerprint": sitekeys.List}

// Names returns the keys, with those of this hub for all hubs.
func Names() (names []string) {
	for _, k := range keys {
		names = append(names, k.Name)
	}
	return append(names, "hub.endpoint", "hub.fingerprint", KeySign, KeyDeviceAddresses)
}

// Table returns the first part of a key, which is how a site names what it keeps its own value of.
func Table(key string) string { return sitekeys.Table(key) }

// IsSent reports whether a hub sends a key to its sites.
func IsSent(key string) bool {
	return !slices.ContainsFunc(unsentKeys, func(k sitekeys.Key) bool { return k.Name == key })
}

// A Change sets a key or removes it.
type Change struct {
	// Key is a key, or for a removal also "split" or "hub". For the keys of a hub it is "hub".
	Key string
	// hub and field complete the key of a hub. An empty name stands for this hub, or without a field for all.
	hub, field string
	// value is TOML. It is empty for a removal.
	value string
	op    operator
}

// Removes reports whether the change removes its key.
func (c Change) Removes() bool { return c.value == "" }

// items returns the value of a list.
func (c Change) items() []string {
	var doc struct{ V []string }
	_ = toml.Unmarshal([]byte("V = "+c.value), &doc) // A removal has no items.
	return doc.V
}

// Covers reports whether the change is about a key that [Describe] lists.
func (c Change) Covers(key string) bool { return key == c.Key || Table(key) == c.Key }

// ParseSet parses an argument of the form KEY=VALUE, KEY+=ITEMS or KEY-=ITEMS.
func ParseSet(argument string) (Change, error) {
	name, value, ok := strings.Cut(argument, "=")
	if !ok {
		return Change{}, fmt.Errorf("%q: expected KEY=VALUE, in quotes if it contains spaces", argument)
	}
	name, op := cutOperator(name)
	c, kind, err := parseKey(name)
	c.op = op
	switch {
	case err != nil:
		return c, err
	case c.Key == sitekeys.Split:
		c.Key = sitekeys.SplitEnabled
		kind = sitekeys.Switch
	case c.Key == KeyClientCA:
		return c, errors.New(
			"name the devices' CA with --client-ca FILE --client-ca-key FILE, or remove it with --unset client_ca")
	case c.Key == sitekeys.Hubs && c.field == "":
		return c, fmt.Errorf("%q: expected hub.endpoint, hub.NAME.endpoint or hub.NAME.fingerprint", name)
	}
	if c.value, err = literal(c.Key, kind, strings.TrimSpace(value)); err != nil {
		return c, fmt.Errorf("%s=%q: %w", strings.TrimSpace(name), value, err)
	}
	if err := c.checkOperator(); err != nil {
		return c, fmt.Errorf("%q: %w", argument, err)
	}
	if c.Key == KeyAdopt {
		servers, err := canonicalServers(c.items())
		if err != nil { // The value is not quoted, because a URL may hold a password.
			return c, fmt.Errorf("%s: %w", c.Key, err)
		}
		c.value = quoteList(servers)
	}
	if kind == sitekeys.Text && c.Key != sitekeys.Hubs && !IsPageKey(c.Key) {
		// A file only warns of this, but here the user can correct it.
		if err := quantity.CheckPoints(unquote(value)); err != nil {
			return c, fmt.Errorf("%s=%q: %w", strings.TrimSpace(name), value, err)
		}
	}
	return c, nil
}

// ParseUnset parses the name of a key or table to remove.
func ParseUnset(name string) (Change, error) {
	c, _, err := parseKey(name)
	if err == nil && c.field != "" {
		err = fmt.Errorf("a hub needs its %s: unset hub.NAME to remove one hub, or hub to send no list of hubs",
			c.field)
	}
	return c, err
}

// parseKey accepts any letter case, hyphens for underscores, and the name of the enclosing table.
func parseKey(spelling string) (Change, sitekeys.Kind, error) {
	parts := strings.Split(strings.TrimSpace(spelling), ".")
	if first := usertext.Keyword(parts[0]); len(parts) > 1 && (first == "sites" || first == "site") {
		parts = parts[1:]
	}
	if usertext.Keyword(parts[0]) == sitekeys.Hubs {
		c := Change{Key: sitekeys.Hubs}
		last := usertext.Keyword(parts[len(parts)-1])
		kind, isField := hubFields[last]
		if isField {
			c.field = last
			parts = parts[:len(parts)-1]
		}
		c.hub = strings.Join(parts[1:], ".")
		return c, kind, nil
	}
	name := strings.ReplaceAll(usertext.Keyword(strings.Join(parts, ".")), "-", "_")
	switch name {
	case sitekeys.Split, KeySign, KeyDeviceAddresses:
		return Change{Key: name}, sitekeys.Switch, nil
	case KeyClientCA, "client_ca_key":
		return Change{Key: KeyClientCA}, sitekeys.Text, nil
	case "protocol":
		name = sitekeys.Protocols
	case "page":
		name = KeyPage
	case "peer_budget":
		name = keyBudget
	}
	k := find(name)
	if k.Name == "" {
		return Change{}, 0, fmt.Errorf("unknown key %q: expected one of %s", spelling, strings.Join(Names(), ", "))
	}
	return Change{Key: name}, k.Kind, nil
}

// literal converts a value from the command line to TOML. The configuration's parser validates it later.
func literal(key string, k sitekeys.Kind, value string) (string, error) {
	switch {
	case !isPrintable(value):
		return "", errNotPrintable
	case k == sitekeys.List:
		return listLiteral(value, ",")
	case k == sitekeys.Words, k == sitekeys.Set:
		return listLiteral(value, ",; ")
	}
	value = unquote(value)
	switch n, err := strconv.ParseInt(value, 10, 64); {
	case value == "":
		return "", errors.New("expected a value; --unset removes a key")
	case key == KeyPage:
		return pageLiteral(value)
	case key == KeyPageToken:
		return pathLiteral(value)
	case k == sitekeys.Switch:
		return boolLiteral(value)
	case k == sitekeys.Number && err == nil:
		return strconv.FormatInt(n, 10), nil
	}
	return strconv.Quote(value), nil
}

var errNotPrintable = errors.New("expected printable text")

// isPrintable reports whether Go's quoting of a text is also valid in TOML.
func isPrintable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// unquote removes the quotes of a value that was copied from a file.
func unquote(value string) string {
	var doc struct{ V string }
	if toml.Unmarshal([]byte("V = "+value), &doc) == nil && isPrintable(doc.V) {
		return doc.V
	}
	return value
}

func boolLiteral(value string) (string, error) {
	switch usertext.Keyword(value) {
	case "true", "on", "yes", "enabled", "1":
		return "true", nil
	case "false", "off", "no", "disabled", "0":
		return "false", nil
	}
	return "", errors.New("expected true or false")
}

// listLiteral accepts a TOML array, or items with separators between them and optional brackets. A shell
// turns the first into the second, unless the array is in quotes.
func listLiteral(value, separators string) (string, error) {
	var doc struct{ V []string }
	if toml.Unmarshal([]byte("V = "+value), &doc) == nil {
		if !isPrintable(strings.Join(doc.V, "")) {
			return "", errNotPrintable
		}
		return quoteList(doc.V), nil
	}
	if strings.HasPrefix(value, "[") && strings.HasSuffix(value, "]") {
		value = value[1 : len(value)-1]
	}
	var items []string
	for item := range strings.FieldsFuncSeq(unquote(value), func(r rune) bool {
		return strings.ContainsRune(separators, r)
	}) {
		if item := unquote(strings.TrimSpace(item)); item != "" {
			items = append(items, item)
		}
	}
	return quoteList(items), nil
}

func quoteList(items []string) string {
	quoted := make([]string, len(items))
	for i, item := range items {
		quoted[i] = strconv.Quote(item)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}
