package settings

import (
	"fmt"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/tunnel"
)

// hubs parses entries such as "a@x#1", which stand for a name, an endpoint and the first byte of a key.
func hubs(text string) (list hubList) {
	for entry := range strings.FieldsSeq(text) {
		name, rest, _ := strings.Cut(entry, "@")
		endpoint, key, _ := strings.Cut(rest, "#")
		list = append(list, config.EnrolHub{Name: name, Endpoint: endpoint, Fingerprint: config.Fingerprints{tunnel.Fingerprint{key[0]}.String()}})
	}
	return list
}

func peersOf(text string) (all []config.Peer) {
	for _, hub := range hubs(text) {
		all = append(all, config.Peer{Name: hub.Name, Endpoint: hub.Endpoint, Fingerprint: hub.Fingerprint})
	}
	return all
}

func TestEditsChangeOnlyWhatWasEdited(t *testing.T) {
	for name, test := range map[string]struct{ before, learned, after, want, other string }{
		"nothing learned":               {"a@x#1", "", "a@y#1", "", ""},
		"endpoint after a rotation":     {"a@x#1", "a@x#2", "a@y#1", "a@y#2", ""},
		"endpoint after a replacement":  {"a@x#1", "b@y#2", "a@z#1", "a@z#2", ""},
		"name after a rotation":         {"a@x#1", "a@y#2", "b@x#1", "b@y#2", ""},
		"the key that it has learned":   {"a@x#1", "a@y#2", "a@x#2", "a@y#2", "a@x#2"},
		"key after a move":              {"a@x#1", "a@y#1", "a@x#3", "a@y#3", "a@x#3"},
		"both":                          {"a@x#1", "a@y#2", "a@z#3", "a@z#3", ""},
		"another hub is added":          {"a@x#1", "a@x#2", "a@x#1 b@y#3", "a@x#2 b@y#3", ""},
		"a retired hub stays out":       {"a@x#1 b@y#2", "a@x#3", "a@z#1 b@y#2", "a@z#3", ""},
		"only a retired hub is left":    {"a@x#1 b@y#2", "a@x#3", "b@y#2", "a@x#3", ""},
		"a thief's keys are forgotten":  {"a@x#1 b@y#2", "a@t#7 b@u#8 c@v#9", "a@x#3 b@y#2", "a@t#3", "a@x#3"},
		"a thief who knows the new key": {"a@x#1 b@y#2", "a@t#3 b@u#8", "a@x#3 b@y#2", "a@t#3", "a@x#3"},
		"an honest hub outlasts a key":  {"a@x#1 b@y#2", "a@x#1 b@y#2", "a@x#3 b@y#2", "a@x#3 b@y#2", ""},
		"the earlier file is not known": {"", "a@x#2", "a@y#3", "", ""},
	} {
		got, other := hubs(test.learned).edited(hubs(test.before), hubs(test.after))
		if fmt.Sprint(got, other) != fmt.Sprint(hubs(test.want), hubs(test.other)) {
			t.Errorf("%s: got %v, and then %v", name, got, other)
		}
	}
}

func TestWithdrawalKeepsTheLearnedKeys(t *testing.T) {
	for _, test := range []struct{ file, learned, want string }{
		{"a@x#1", "a@y#2 b@z#3", "a@y#2"},
		{"a@x#1 b@y#2", "a@x#1", "a@x#1"},
		{"a@x#1", "b@y#2 c@z#3", "b@y#2 c@z#3"},
	} {
		if got := hubs(test.learned).fallbackFor(hubs(test.file)); fmt.Sprint(got) != fmt.Sprint(hubs(test.want)) {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

func TestWhatMustBeProven(t *testing.T) {
	for _, test := range []struct {
		up, next, want string
		all            bool
	}{
		{"a", "a@x#1 b@y#2", "", false},
		{"a", "a@x#1", "", false},
		{"a", "a@x#1 b@y#2 c@z#3", "", false},
		{"a", "a@z#1 b@y#2", "a@z#1", true},
		{"a", "a@x#1 b@y#3", "b@y#3", true},
		{"a", "b@y#2 c@z#3", "b@y#2 c@z#3", false},
		{"", "a@z#1 b@y#3", "a@z#1 b@y#3", false},
	} {
		got := newClaim(peersOf("a@x#1 b@y#2"), peersOf(test.next), func(name string) bool { return name == test.up })
		if fmt.Sprint(addressesOf(got.hubs)) != fmt.Sprint(addressesOf(peersOf(test.want))) || got.all != test.all {
			t.Errorf("%+v: got %v, %v", test, addressesOf(got.hubs), got.all)
		}
	}
}
