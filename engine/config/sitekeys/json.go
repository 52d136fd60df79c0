package sitekeys

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"sheaf/engine/config"
)

// path returns the key's name in a document.
func (k Key) path() string { return cmp.Or(k.member, k.Name) }

// IsSent reports whether the document of a table has the key. An empty list is left out.
func (k Key) IsSent(s *config.Sites) bool {
	v := get(s, k)
	return !k.StaysAtHub && isSet(v) && (v.Kind() != reflect.Slice || v.Len() > 0)
}

// AppendMembers appends the keys to an open JSON object that has a member already.
func AppendMembers(dst []byte, s *config.Sites) []byte {
	open := "" // open is the nested object that the previous key is in.
	for _, k := range All {
		if !k.IsSent(s) {
			continue
		}
		dot := strings.IndexByte(k.path(), '.')
		object := k.path()[:max(dot, 0)]
		member := k.path()[dot+1:]
		if open != "" && object != open {
			dst = append(dst, '}')
		}
		dst = append(dst, ',')
		if object != "" && object != open {
			dst = fmt.Appendf(dst, "%q:{", object)
		}
		open = object
		dst = fmt.Appendf(dst, "%q:%s", member, marshal(get(s, k)))
	}
	if open != "" {
		dst = append(dst, '}')
	}
	return dst
}

func marshal(v reflect.Value) []byte {
	if d, ok := reflect.TypeAssert[config.Duration](v); ok {
		v = reflect.ValueOf(d.String())
	}
	text, _ := json.Marshal(v.Interface()) // The types of the keys cannot fail.
	return text
}

// ParseMembers returns the table that the members of a JSON object describe. It refuses unknown keys,
// but does not validate the values.
func ParseMembers(members map[string]json.RawMessage) (*config.Sites, error) {
	s := new(config.Sites)
	if err := parseObject(s, "", members); err != nil {
		return nil, err
	}
	if s.Split != nil {
		s.Split.Enabled = cmp.Or(s.Split.Enabled, new(false))
	}
	return s, nil
}

// parseObject parses the members of the object whose keys start with prefix.
func parseObject(s *config.Sites, prefix string, members map[string]json.RawMessage) error {
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if err := parseMember(s, prefix, name, members[name]); err != nil {
			return err
		}
	}
	return nil
}

func parseMember(s *config.Sites, prefix, name string, value json.RawMessage) error {
	for _, k := range All {
		switch {
		case k.StaysAtHub || strings.Contains(name, "."):
		case k.path() == prefix+name:
			decoder := json.NewDecoder(bytes.NewReader(value))
			decoder.DisallowUnknownFields()
			if err := decoder.Decode(put(s, k).Addr().Interface()); err != nil {
				return fmt.Errorf("%s: %w", k.Name, err)
			}
			return nil
		case strings.HasPrefix(k.path(), prefix+name+"."):
			var members map[string]json.RawMessage
			if err := json.Unmarshal(value, &members); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			return parseObject(s, prefix+name+".", members)
		}
	}
	return fmt.Errorf("unknown field %q", name)
}
