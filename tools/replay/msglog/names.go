package msglog

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"sheaf/internal/base/lazyregexp"
	"sheaf/internal/base/usertext"
)

// roleLabels has the word for each role in notes and in --fields.
var roleLabels = [roles]string{
	roleTime:     "time",
	roleDate:     "date",
	roleTopic:    "topic",
	roleBase64:   "b64",
	roleHex:      "hex",
	rolePayload:  "payload",
	roleEncoding: "encoding",
	roleLength:   "length",
	roleClient:   "client",
	roleQoS:      "qos",
	roleRetain:   "retain",
	roleSent:     "direction",
	roleRecords:  "records",
}

// Fields says which fields of a log have the time, the topic, the payload and so on. An empty name says that no
// field has the role. A name can also be the number of a column, or the keys of a nested field with dots between them.
// A role without an entry is found by its usual names, so the zero value finds all of them.
type Fields map[role]string

// ParseFields parses a list such as "time=ts,topic=destination,payload=raw". "topic=" says that the log has no
// topics, and "payload=" that each whole record is a payload.
func ParseFields(list string) (Fields, error) {
	n := Fields{}
	for entry := range strings.SplitSeq(list, ",") {
		if strings.TrimSpace(entry) == "" {
			continue
		}
		label, name, hasName := strings.Cut(entry, "=")
		name = strings.Trim(name, ` "'`)
		r := role(slices.Index(roleLabels[:], usertext.Keyword(label)))
		switch {
		case !hasName || r <= roleNone:
			return nil, fmt.Errorf("%.80q: expected ROLE=NAME, where ROLE is one of %s",
				entry, strings.Join(roleLabels[roleNone+1:], ", "))
		case n.states(r):
			return nil, fmt.Errorf("%.80q: the %s is named twice", entry, roleLabels[r.kind()])
		case r != roleRecords && n.roleOf(name) != roleNone:
			return nil, fmt.Errorf("%.80q: that field is the %s already", entry, roleLabels[n.roleOf(name)])
		case r == rolePayload && parseColumn(name).role.kind() == rolePayload:
			r = parseColumn(name).role // A field "hex" is still decoded.
		}
		n[r] = name
	}
	return n, nil
}

// plainName matches the names that neither a shell nor ParseFields would change.
var plainName = lazyregexp.New(`^[\w.@-]+$`)

// fieldsFlag returns the flag that gives a role to one of the candidates, ready to be pasted into a shell.
// It has a placeholder unless there is only one candidate, whose name needs no quotes.
func fieldsFlag(r role, candidates ...string) string {
	name := "NAME"
	if len(candidates) == 1 && plainName().MatchString(candidates[0]) {
		name = candidates[0]
	}
	return "--fields " + roleLabels[r] + "=" + name
}

// kind returns rolePayload for each encoding of the payload, and otherwise r.
func (r role) kind() role {
	if r == roleBase64 || r == roleHex {
		return rolePayload
	}
	return r
}

// states reports whether the user has decided about a role.
func (n Fields) states(r role) bool {
	for named := range n {
		if named.kind() == r.kind() && (n[named] != "" || named == r || named == rolePayload) {
			return true
		}
	}
	return false
}

// denies reports whether the user has said that no field has a role.
func (n Fields) denies(r role) bool {
	name, ok := n[r]
	return ok && name == ""
}

// roleOf returns the role that the user has given to a field.
func (n Fields) roleOf(field string) role {
	for r, name := range n {
		if r != roleRecords && name != "" && strings.EqualFold(name, field) {
			return r
		}
	}
	return roleNone
}

// column finds the role of a field.
func (n Fields) column(field string) column {
	c := parseColumn(field)
	if n.roleOf(field) != roleNone {
		c.name = field // It may be too long for parseColumn.
	}
	return n.apply(c)
}

// nestedColumn returns a field inside a JSON record, which has no usual role.
func (n Fields) nestedColumn(path string) column {
	return column{name: path, address: path, isNested: true, role: n.roleOf(path)}
}

// apply replaces the usual role of a column with the user's.
func (n Fields) apply(c column) column {
	measuresAnother := c.role == roleLength && n.states(rolePayload) && n.roleOf("payload") == roleNone
	if r := n.roleOf(c.name); r != roleNone || n.states(c.role) || measuresAnother {
		c.role = r
		c.rank = 0
	}
	return c
}

// missing returns the first role whose named field is absent, or roleNone.
func (n Fields) missing(isPresent func(role) bool) role {
	for r := range roles {
		if n[r] != "" && !isPresent(r) {
			return r
		}
	}
	return roleNone
}

// excludes reports whether a record lacks a time, a topic or a payload that the user has named.
func (n Fields) excludes(f *fields) bool {
	return len(n) > 0 && n.missing(func(r role) bool {
		isOptional := r != roleTime && r != roleTopic && r.kind() != rolePayload
		return isOptional || f.has(r)
	}) != roleNone
}

// number returns the number that the user has given as the name for a role or one of its encodings, or else 0.
func (n Fields) number(r role) int {
	for named, name := range n {
		if number, err := strconv.Atoi(name); err == nil && number > 0 && named.kind() == r.kind() {
			return number
		}
	}
	return 0
}

func (n Fields) highestNumber() (highest int) {
	for r := range n {
		highest = max(highest, n.number(r))
	}
	return highest
}

// withoutNumbers returns the entries that can be looked for in a header.
func (n Fields) withoutNumbers() Fields {
	words := maps.Clone(n)
	maps.DeleteFunc(words, func(r role, name string) bool { return name != "" && n.number(r) > 0 })
	return words
}

// needHeader reports whether a name is not just the position of a field in a line.
func (n Fields) needHeader() bool {
	return n.withoutNumbers().missing(func(role) bool { return false }) != roleNone
}

// appearIn reports whether JSON text has a named field as a key.
func (n Fields) appearIn(text []byte) bool {
	for _, name := range n {
		if name != "" && strings.Contains(strings.ToLower(string(text)), `"`+strings.ToLower(name)+`"`) {
			return true
		}
	}
	return false
}

// missingError says that the log has the given fields, but not the one that was named for a role.
func (n Fields) missingError(r role, fields []string) error {
	if len(fields) == 0 {
		return fmt.Errorf("--fields names %.80q as the %s, but the fields of this log have no names",
			n[r], roleLabels[r])
	}
	return fmt.Errorf("--fields names %.80q as the %s, but the log has only %s%s",
		n[r], roleLabels[r], quoteAll(fields), codePageAdvice(fields))
}

// codePageAdvice returns a clause for the end of an error if the user cannot type the names of a header.
func codePageAdvice(names []string) string {
	if utf8.ValidString(strings.Join(names, " ")) {
		return ""
	}
	return "; the header is not UTF-8, so save the file as UTF-8, or name a column by its number"
}
