package sitekeys

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/config"
)

// namesOf returns the paths of the keys of a table.
func namesOf(prefix string, table reflect.Type) (names []string) {
	for field := range table.Fields() {
		switch name := prefix + field.Tag.Get("toml"); {
		case name == "-":
		case field.Type.Kind() == reflect.Pointer && field.Type.Elem().Kind() == reflect.Struct:
			names = append(names, namesOf(name+".", field.Type.Elem())...)
		default:
			names = append(names, name)
		}
	}
	return names
}

func TestEveryKeyOfSitesHasOneRow(t *testing.T) {
	var rows []string
	for _, k := range All {
		if k.derived == "" {
			rows = append(rows, k.Name)
		}
	}
	fields := namesOf("", reflect.TypeFor[config.Sites]())
	slices.Sort(rows)
	slices.Sort(fields)
	if !slices.Equal(rows, fields) {
		t.Errorf("the table has\n%q, and config.Sites has\n%q", rows, fields)
	}
}

func TestKeptNamesFollowTheBitsOfAReport(t *testing.T) {
	for bit, want := range []string{"hub", "routes", "profile", "window", "quiet", "ack_wait", "ping_wait", "split", "protocols", "", "adopt"} {
		if got := Kept(1 << bit).Names(); strings.Join(got, " ") != want {
			t.Errorf("bit %d is %q, want %s", bit, got, want)
		}
	}
}

// sample returns a table in which only one key is set. Different numbers give different values.
func sample(k Key, n int) *config.Sites {
	s := new(config.Sites)
	switch v := put(s, k); v.Kind() {
	case reflect.String:
		v.SetString(string(rune('a' + n)))
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), n, n))
	default:
		v.Set(reflect.ValueOf(config.Duration{Duration: 1 << n, Set: true}))
	}
	return s
}

func TestOwnValueWins(t *testing.T) {
	for _, k := range All {
		if k.Rule != OwnWins {
			continue
		}
		first, second := sample(k, 0), sample(k, 1)
		c := &config.Config{Split: new(config.Split)}
		for _, hub := range []*config.Sites{first, first, nil} { // An equal or absent value is no difference.
			if kept := k.Inherit(c, hub); kept != 0 || k.Text(Own(c)) != k.Text(first) {
				t.Errorf("%s: a site without another value gets %q and keeps %q", k.Name, k.Text(Own(c)), kept.Names())
			}
		}
		if kept := k.Inherit(c, second); kept != k.Kept || kept == 0 || !reflect.DeepEqual(get(c, k).Interface(), get(first, k).Interface()) {
			t.Errorf("%s: a site with a value gets %q and keeps %q", k.Name, k.Text(Own(c)), kept.Names())
		}
		k.Impose(c, second)
		if !reflect.DeepEqual(get(c, k).Interface(), get(second, k).Interface()) {
			t.Errorf("%s: the imposed value is %q", k.Name, k.Text(Own(c)))
		}
		if restart := config.NeedRestart(new(config.Config), c); restart != nil {
			t.Errorf("%s needs a restart for %q", k.Name, restart)
		}
	}
}
