package sitekeys

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"strings"

	"sheaf/engine/config"
)

// A holder is a struct that has the keys as fields, under their names in a file.
type holder interface{ config.Sites | config.Config }

// get returns the field of a key. The result is invalid if the key's table is absent.
func get[H holder](h *H, k Key) reflect.Value {
	v := reflect.ValueOf(h)
	if h != nil && k.derived != "" {
		return v.Elem().FieldByName(k.derived)
	}
	for part := range strings.SplitSeq(k.Name, ".") {
		if v.IsNil() {
			return reflect.Value{}
		}
		v = fieldNamed(v.Elem(), part)
	}
	return v
}

// put returns the field of a key, and adds the key's table if that is absent.
func put(s *config.Sites, k Key) reflect.Value {
	if !get(s, k).IsValid() {
		table := get(s, Key{Name: Table(k.Name)})
		table.Set(reflect.New(table.Type().Elem()))
	}
	return get(s, k)
}

func fieldNamed(table reflect.Value, name string) reflect.Value {
	for i := range table.NumField() {
		if table.Type().Field(i).Tag.Get("toml") == name {
			return table.Field(i)
		}
	}
	panic(fmt.Sprintf("sitekeys: %v has no key %s", table.Type(), name))
}

// isSet reports whether a field has a value. An empty list is one, because it overrides another list.
func isSet(v reflect.Value) bool { return v.IsValid() && !v.IsZero() }

// Overlay returns a new table with a peer's keys, and the fleet's for those that the peer does not set.
// Either may be nil. The serial numbers are added.
func Overlay(fleet, peer *config.Sites) *config.Sites {
	out := new(config.Sites)
	var serial uint64
	for _, table := range [...]*config.Sites{fleet, peer} {
		if table == nil {
			continue
		}
		serial += uint64(table.Serial)
		if table.Split != nil { // Even a table without keys turns split mode on.
			out.Split = cmp.Or(out.Split, &config.SiteSplit{Enabled: new(true)})
		}
		for _, k := range All {
			if v := get(table, k); isSet(v) {
				put(out, k).Set(v)
			}
		}
	}
	out.Serial = uint32(min(serial, math.MaxUint32))
	return out
}

// Own returns the keys that a gateway's configuration sets for the gateway itself.
func Own(c *config.Config) *config.Sites {
	out := new(config.Sites)
	for _, k := range All {
		switch {
		case k.Rule == HubOnly:
		case k.Name == SplitEnabled && c.Split != nil: // A gateway's own table has no key for that.
			out.Split = &config.SiteSplit{Enabled: new(true)}
		case isSet(get(c, k)):
			put(out, k).Set(get(c, k))
		}
	}
	return out
}

// Inherit gives a configuration the hub's value, unless it has its own. It returns the key's bit if the
// two differ. The key must follow [OwnWins]. Nothing happens if the configuration lacks the key's table.
func (k Key) Inherit(c *config.Config, hub *config.Sites) Kept {
	own := get(c, k)
	sent := get(hub, k)
	switch {
	case !own.IsValid() || !isSet(sent):
	case !isSet(own):
		own.Set(sent)
	case !reflect.DeepEqual(own.Interface(), sent.Interface()):
		return k.Kept
	}
	return 0
}

// Impose is like [Key.Inherit], but the hub's value wins.
func (k Key) Impose(c *config.Config, hub *config.Sites) {
	if own, sent := get(c, k), get(hub, k); own.IsValid() && isSet(sent) {
		own.Set(sent)
	}
}

// Text returns the key's value in a table, which may be nil, as "sheaf set" shows it. It is empty if
// the key is not set, or is of the kind [Tables].
func (k Key) Text(s *config.Sites) string {
	v := get(s, k)
	switch {
	case !isSet(v) || k.Kind == Tables:
		return ""
	case v.Kind() != reflect.Slice:
		return fmt.Sprint(reflect.Indirect(v))
	}
	items := make([]string, v.Len())
	for i := range items {
		items[i] = fmt.Sprint(v.Index(i))
	}
	return ListText(items)
}

// EmptyList is the text of a list that is set, but has no items.
const EmptyList = "[]"

// ListText formats a list. It tells an empty one from an absent one, because only the first overrides another.
func ListText(items []string) string {
	if items != nil && len(items) == 0 {
		return EmptyList
	}
	return strings.Join(items, ",")
}
