package msglog

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// maxPath bounds the path of an object whose members are examined, because each of their paths repeats it.
const maxPath = 256

// walkNested visits the members of a JSON object that has the given path, and those of each member for which visit
// returns true. A path joins keys with dots. Other values than objects have no members.
func walkNested(path, text string, visit func(path, text string) bool) {
	var members map[string]json.RawMessage
	isTooDeep := strings.Count(path, ".") >= maxDepth || len(path) > maxPath
	if !strings.HasPrefix(text, "{") || isTooDeep || json.Unmarshal([]byte(text), &members) != nil {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(members)) {
		inner := path + "." + key
		value := string(members[key])
		if visit(inner, value) {
			walkNested(inner, value, visit)
		}
	}
}

// walk is like walkNested for all members of a record.
func (f *fields) walk(visit func(path, text string) bool) {
	for _, m := range f.members {
		if f.isJSON && !m.isNested && visit(m.name, m.text) {
			walkNested(m.name, m.text, visit)
		}
	}
}

// plainText returns a JSON value without the quoting of a string.
func plainText(value string) string {
	if strings.HasPrefix(value, `"`) {
		return unquoteJSON(value)
	}
	return value
}

// isWithin reports whether a path leads through the given outer one.
func isWithin(path, outer string) bool {
	return len(path) > len(outer) && path[len(outer)] == '.' && strings.EqualFold(path[:len(outer)], outer)
}

// hasRoleWithin reports whether the user or the guess has given a role to a field inside the given one.
func (t *text) hasRoleWithin(outer string) bool {
	for r, path := range t.names {
		if r != roleRecords && isWithin(path, outer) {
			return true
		}
	}
	for path := range t.guess.roles {
		if isWithin(path, outer) {
			return true
		}
	}
	return false
}

// addNested adds the fields that have a role inside a member of a JSON record.
func (t *text) addNested(f *fields, key, value string) {
	if !t.hasRoleWithin(key) {
		return
	}
	walkNested(key, value, func(path, text string) bool {
		if c := t.guess.apply(t.names.nestedColumn(path)); c.role != roleNone {
			f.add(c, text)
		}
		return t.hasRoleWithin(path)
	})
}

// nestingAdvice returns the cause and the remedy if a record seems to be the envelope of the messages, and otherwise
// "". The messages are its longest array of objects that have a time.
func (f *fields) nestingAdvice() string {
	var longest string
	most := 1
	f.walk(func(path, text string) bool {
		var items []json.RawMessage
		isLonger := strings.HasPrefix(text, "[") && json.Unmarshal([]byte(text), &items) == nil && len(items) > most
		if isLonger && containsTime(string(items[0])) {
			longest = path
			most = len(items)
		}
		return true
	})
	if longest == "" {
		return ""
	}
	return "the messages seem to be nested in " + quoteAll([]string{longest}) + "; add " + fieldsFlag(roleRecords, longest)
}

// containsTime reports whether a JSON object has a field with the name or the value of a time.
func containsTime(object string) (found bool) {
	walkNested("", object, func(path, text string) bool {
		found = found || parseColumn(path).role == roleTime || timeKindOf(plainText(text)) != noTime
		return !found
	})
	return found
}

// pathAdvice returns the remedy if a name that the user has given belongs to a nested field, and otherwise "".
func (f *fields) pathAdvice(r role, name string) string {
	var shortest string
	f.walk(func(path, _ string) bool {
		isShorter := shortest == "" || len(path) < len(shortest)
		if isShorter && strings.HasSuffix(strings.ToLower(path), "."+strings.ToLower(name)) {
			shortest = path
		}
		return true
	})
	if shortest == "" {
		return ""
	}
	return "name a nested field by its path, as in " + fieldsFlag(r, shortest)
}

// envelope reads the members of an open object that lies on the way to the records which the user has named. It
// returns a message only if those records are a single object.
func (j *jsonFormat) envelope(records string) (*fields, error) {
	for {
		c, err := j.inside()
		if err != nil {
			return nil, err
		}
		if c == '}' {
			j.leave()
			return nil, nil
		}

		j.size = 0
		key, err := j.key(c)
		if err == nil {
			c, err = j.inside()
		}
		if err != nil {
			return nil, err
		}
		path := strings.TrimPrefix(j.path()+"."+unquoteJSON(key), ".")
		isRecords := strings.EqualFold(path, records)
		switch {
		case c == '{' && isRecords:
			j.enter(c, path)
			return j.object(false)
		case (c == '{' || c == '[') && (isRecords || isWithin(records, path)):
			j.enter(c, path)
			return nil, nil
		}
		if _, err := j.value(); err != nil {
			return nil, err
		}
	}
}
