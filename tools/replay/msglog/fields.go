package msglog

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"sheaf/internal/base/lazyregexp"
)

// A role is the meaning of a column or a JSON key.
type role int

const (
	roleNone role = iota
	roleTime
	roleDate
	roleTopic
	roleBase64
	roleHex
	rolePayload
	roleEncoding
	roleLength
	roleClient
	roleQoS
	roleRetain
	roleSent
	roleRecords // roleRecords is the JSON array that has the messages. Only the user can name it.
	roles
)

// roleNames lists the names of each role. If a record has several of them, the one that is listed first
// is used.
var roleNames = [roles]string{
	roleTime: "t tst timestamp ts datetime time createat createdat created receivedat received publishedat publishreceivedat arrived " +
		"epoch unix elapsed zeitstempel zeit uhrzeit horodatage heure hora",
	roleDate:     "date day datum fecha",
	roleTopic:    "topic subject channel routingkey thema sujet tema",
	roleBase64:   "b64 base64 payloadb64 payloadbase64",
	roleHex:      "hex payloadhex hexpayload",
	rolePayload:  "payload message msg body data value content text nutzlast nachricht wert valeur mensaje valor",
	roleEncoding: "payloadencoding encoding",
	roleLength:   "payloadlen",
	roleClient:   "dev clientid client deviceid device publisher fromclientid",
	roleQoS:      "qos",
	roleRetain:   "retain retained isretained retainflag",
	roleSent:     "out direction",
}

// fillers are the words that do not change the meaning of a name, as in "MQTT topic name".
var fillers = strings.Fields("mqtt nats message msg name utc local iso in unix epoch level string raw json event received")

var units = map[string]time.Duration{
	"s":            time.Second,
	"sec":          time.Second,
	"secs":         time.Second,
	"seconds":      time.Second,
	"ms":           time.Millisecond,
	"msec":         time.Millisecond,
	"millis":       time.Millisecond,
	"milliseconds": time.Millisecond,
	"us":           time.Microsecond,
	"µs":           time.Microsecond,
	"usec":         time.Microsecond,
	"micros":       time.Microsecond,
	"microseconds": time.Microsecond,
	"ns":           time.Nanosecond,
	"nanos":        time.Nanosecond,
	"nanoseconds":  time.Nanosecond,
	"min":          time.Minute,
	"minutes":      time.Minute,
	"h":            time.Hour,
	"hours":        time.Hour,
}

// A column is a name in a table's header or a JSON key.
type column struct {
	name string
	// address is the number of a table's column, or the path of a JSON field. isNested is set if that path has several keys.
	address  string
	isNested bool

	role role
	rank int           // If several columns have the same role, the one with the lowest rank is used.
	unit time.Duration // unit is zero unless the name states the unit of a time.
}

var word = lazyregexp.New(`\p{Lu}?[\p{Ll}\d]+|\p{Lu}[\p{Lu}\d]*`)

// parseColumn finds the role of a name, regardless of case, punctuation and fillers.
func parseColumn(name string) column {
	const (
		maxName = 64
		inexact = 100
	)
	if len(name) > maxName {
		return column{}
	}
	c := column{name: name, address: name}
	var all, essential string
	for _, w := range word().FindAllString(name, -1) {
		w = strings.ToLower(w)
		all += w
		if units[w] != 0 {
			c.unit = units[w]
		} else if !slices.Contains(fillers, w) {
			essential += w
		}
	}
	if essential == "" && c.unit != 0 && c.unit <= time.Second && len(all) > 1 {
		essential = "elapsed"
	}
	for pass, key := range []string{all, essential} {
		for r, names := range roleNames {
			if i := slices.Index(strings.Fields(names), key); i >= 0 {
				c.role = role(r)
				c.rank = pass*inexact + i
				return c
			}
		}
	}
	return c
}

// A value is the text of a column in one record.
type value struct {
	column
	text    string
	present bool
	// position counts the members of the record from 1. It is 0 for a value that the log does not state.
	position int
}

// outranks reports whether v has a better name for its role than another value.
func (v value) outranks(other value) bool {
	switch {
	case v.name == "tst" && other.isTrigger():
		return true
	case v.isTrigger() && other.name == "tst":
		return false
	}
	return v.rank < other.rank
}

// isTrigger reports whether v may be the letter with which OwnTracks says why it has sent a location.
func (v value) isTrigger() bool {
	text := strings.Trim(v.text, `" `)
	return v.name == "t" && len(text) == 1 && unicode.IsLetter(rune(text[0]))
}

// fields holds the values of one record by role.
type fields struct {
	values [roles]value
	// members has the first maxColumns fields as the log states them, and size is the length of all values.
	members []value
	size    int
	// isPositional is set if the members are named by their positions in a line.
	isPositional bool
	// isJSON is set if the texts of the members are JSON values.
	isJSON bool
	// lacksTopic is set if the topic is assumed, and isWhole if the payload is the whole record.
	lacksTopic, isWhole bool
	// spreadsheet marks a row of a table, whose numbers a spreadsheet may have rewritten.
	spreadsheet bool
	// untimed is the advice for a record without a time.
	untimed string
	// line is where the record begins. whole is its text, and may be empty unless it can become the payload.
	line  int
	whole string
}

// set offers a value that is not a member of the record.
func (f *fields) set(c column, text string) { f.offer(value{column: c, text: text, present: true}) }

// add takes the next member of the record.
func (f *fields) add(c column, text string) {
	v := value{column: c, text: text, present: true, position: len(f.members) + 1}
	f.offer(v)
	if !c.isNested {
		f.size += len(text)
	}
	if len(f.members) < maxColumns {
		f.members = append(f.members, v)
	}
}

// addPositional takes the next part of a line, which has the given role unless the user names another.
func (f *fields) addPositional(names Fields, r role, text string) {
	f.isPositional = true
	f.add(names.apply(column{name: strconv.Itoa(len(f.members) + 1), role: r}), text)
}

// offer gives a value its role, unless another has a better name for that.
func (f *fields) offer(v value) {
	if old := &f.values[v.role]; !old.present || v.outranks(*old) {
		*old = v
	}
}

// payloadRole returns the role of the value that becomes the payload.
func (f *fields) payloadRole() role {
	switch {
	case f.has(roleBase64):
		return roleBase64
	case f.has(roleHex):
		return roleHex
	}
	return rolePayload
}

// uses reports whether a member has got its role.
func (f *fields) uses(m value) bool {
	isOutranked := m.role.kind() == rolePayload && m.role != f.payloadRole()
	return m.role != roleNone && !isOutranked && f.has(m.role) && f.values[m.role].position == m.position
}

func (f *fields) has(r role) bool { return f.values[r].present }

func (f *fields) hasTime() bool { return f.has(roleTime) || f.has(roleDate) }

func (f *fields) hasPayload() bool { return f.has(rolePayload) || f.has(roleBase64) || f.has(roleHex) }

func (f *fields) keyword(r role) string { return strings.ToLower(strings.TrimSpace(f.values[r].text)) }

// record interprets the fields. The clock is nil if times are ignored.
func (f *fields) record(t *text, c *clock) (r logRecord, err error) {
	r.Client = t.name(strings.TrimSpace(f.values[roleClient].text))
	r.Topic = t.name(f.values[roleTopic].text)
	if r.Topic == "" {
		return r,
			errors.New(`"topic" is missing or empty; give every message a topic, or add --fields topic= to use none`)
	}
	if text := f.keyword(roleQoS); text != "" {
		qos, err := parseNumber(strings.TrimSpace(strings.TrimPrefix(text, "qos")))
		if err != nil || (qos != 0 && qos != 1 && qos != 2) {
			return r, fmt.Errorf(`"qos" is %.40s: expected 0, 1 or 2`, printable(text))
		}
		r.QoS = uint8(qos)
	}
	if r.Retained, err = f.retained(); err != nil {
		return r, err
	}
	r.Marked = f.has(roleRetain)
	if r.Payload, err = f.payload(t); err != nil {
		return r, fmt.Errorf("bad payload: %w", err)
	}
	if c != nil && !r.Retained {
		r.Stamp, err = c.stamp(f)
	}
	return r, err
}

// printable escapes the control characters of a log's text.
func printable(s string) string {
	quoted := strconv.Quote(s)
	return quoted[1 : len(quoted)-1]
}

func (f *fields) retained() (bool, error) {
	switch text := f.keyword(roleRetain); text {
	case "", "0", "0.0", "false", "f", "no", "n", "falsch", "faux", "falso":
		return false, nil
	case "1", "1.0", "true", "t", "yes", "y", "wahr", "vrai", "verdadero":
		// On a message that the recorder published itself, the flag only asks the broker to keep it.
		return !slices.Contains([]string{"true", "1", "publish", "published", "out", "sent"}, f.keyword(roleSent)), nil
	default:
		return false, fmt.Errorf("%q is %.40q: expected true, false, 1 or 0", f.values[roleRetain].name, text)
	}
}

func (f *fields) payload(t *text) ([]byte, error) {
	text := f.values[rolePayload].text
	encoding := f.keyword(roleEncoding)
	switch {
	case f.has(roleBase64):
		text = f.values[roleBase64].text
		encoding = "base64"
	case f.has(roleHex):
		text = f.values[roleHex].text
		encoding = "hex"
	case !f.has(rolePayload):
		return nil, errors.New(`expected "payload", "b64" or "hex"; name another field with --fields payload=NAME, or add --fields payload= to use the whole record`)
	}
	if t.guess.isHex && !f.isWhole {
		if payload, err := hex.DecodeString(text); err == nil {
			t.notes.add("the payloads were read as hexadecimal where they are valid; if they are text, add --fields encoding=")
			return payload, nil
		}
	}
	switch encoding {
	case "base64":
		return base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.TrimSpace(text), "=\r\n"))
	case "hex":
		return hex.DecodeString(strings.Join(strings.Fields(text), ""))
	}
	switch length, err := parseNumber(f.keyword(roleLength)); {
	case err != nil, length == float64(len(text)):
	case length == float64(utf8.RuneCountInString(text)): // A program has turned each byte into a character.
		t.notes.add(`some payloads are longer than "payloadlen" says, which overstates the bytes; ` +
			"PowerShell's > changes text in that way, so redirect in cmd.exe")
	default:
		return nil, fmt.Errorf(`it has %d bytes, but "payloadlen" is %g; for binary payloads, %s`,
			len(text), length, recordHex)
	}
	return []byte(text), nil
}
