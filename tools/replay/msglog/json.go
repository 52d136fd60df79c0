package msglog

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"sheaf/internal/base/lazyregexp"
	"sheaf/internal/base/usertext"
)

// jsonSpace matches white space and comments. A Markdown fence counts as a comment.
const jsonSpace = `(\s|(#|//|` + fence + `).*\n|/\*(?s:.*?)\*/)*`

// titledJSON matches JSON messages below a few lines of other text, which are its first group.
var titledJSON = lazyregexp.New(`^((?:.*\n){1,5}?)\s*(\[\s*)?\{\s*("(?s:.*))?"(?i:topic|subject|channel)"\s*:`)

// jsonStart distinguishes JSON from a topic that begins with a brace, and from a time in brackets.
var jsonStart = lazyregexp.New(`^` + jsonSpace + `((\[` + jsonSpace + `)*\{` + jsonSpace + `(["']|$)|\[\s*\]?\s*$)`)

const (
	maxDepth = 8
	maxKeys  = 1024
)

// containers are the keys under which an export lists its messages.
var containers = strings.Fields("messages records rows items results entries events log logs data")

// A jsonFormat reads objects that follow one another, or stand in arrays, or in a container key
// of another object. It finds the values itself and leaves their contents to encoding/json,
// because an export may be one value that is larger than the memory.
type jsonFormat struct {
	*text
	open       []byte   // open holds the brackets around the current position.
	paths      []string // paths has the path of each open bracket.
	size       int      // size counts the bytes of the current object.
	members    []byte   // members has the text of the current object's members, while it may become the payload.
	columns    map[string]column
	hasMessage bool // hasMessage is set once a complete message has been read.
	// These describe the output of mosquitto_sub -F %J.
	embedded           bool
	blank, reformatted int
	lineHasValue       bool
}

// next accepts a log that ends too early, because an interrupted recorder leaves one.
func (j *jsonFormat) next() (*fields, error) {
	f, err := j.message()
	if errors.Is(err, errCut) && j.hasMessage {
		j.notes.add(fmt.Sprintf("the JSON is cut off, so its incomplete end from line %d on was left out", j.start))
		err = io.EOF
	}
	if err == io.EOF {
		j.noteLosses()
	}
	j.hasMessage = j.hasMessage || err == nil
	return f, err
}

// message returns the fields of the next message, or io.EOF.
func (j *jsonFormat) message() (*fields, error) {
	for {
		c, err := j.skipSpace()
		j.start = j.line
		j.size = 0
		inObject := bytes.HasSuffix(j.open, []byte("{"))
		switch {
		case err == io.EOF && len(j.open) > 0:
			j.notes.add("the JSON lacks its closing bracket, so the recorder was probably interrupted")
			return nil, err
		case err != nil:
			return nil, err
		case len(j.open) >= maxDepth:
			return nil, fmt.Errorf("the messages are nested more than %d deep", maxDepth-1)
		case inObject || c == '{':
			if !inObject {
				j.enter(c, j.path())
			}
			if f, err := j.object(inObject); f != nil || err != nil {
				return f, err
			}
		case c == '[':
			j.enter(c, j.path())
		case c == ']' && len(j.open) > 0:
			j.leave()
		default:
			if line, err := j.readLine(); err != nil {
				return nil, err
			} else if line != timedOut {
				return nil, fmt.Errorf("expected a JSON object, not %.40q; remove what is not a message", line)
			}
		}
	}
}

var errCut = errors.New("the JSON is cut off; remove the incomplete message, or export it again")

// path returns the keys that lead to the current position.
func (j *jsonFormat) path() string {
	if len(j.paths) == 0 {
		return ""
	}
	return j.paths[len(j.paths)-1]
}

func (j *jsonFormat) enter(bracket byte, path string) {
	j.in.Discard(1)
	j.open = append(j.open, bracket)
	j.paths = append(j.paths, path)
}

func (j *jsonFormat) leave() {
	j.in.Discard(1)
	j.open = j.open[:len(j.open)-1]
	j.paths = j.paths[:len(j.paths)-1]
}

// skipSpace returns the next significant byte without consuming it. It also skips comments, commas, and
// the NULs with which "nats sub --dump=-" separates messages.
func (j *jsonFormat) skipSpace() (byte, error) {
	for {
		b, err := j.in.Peek(len(usertext.BOM))
		switch {
		case len(b) == 0:
			return 0, damaged(err)
		case string(b) == usertext.BOM:
			j.in.Discard(len(b))
			continue
		case b[0] == '#', bytes.HasPrefix(b, []byte("//")), string(b) == fence:
			if _, err := j.readLine(); err != nil {
				return 0, err
			}
			j.lineHasValue = false
			continue
		case bytes.HasPrefix(b, []byte("/*")):
			if err := j.skipBlockComment(); err != nil {
				return 0, err
			}
			continue
		case b[0] == '\n':
			if !j.lineHasValue && len(j.open) == 0 {
				j.blank++
			}
			j.line++
			j.lineHasValue = false
		case strings.IndexByte(" \t\r,\x00", b[0]) < 0:
			j.lineHasValue = true
			return b[0], nil
		}
		j.in.Discard(1)
	}
}

// skipBlockComment skips the comment that begins at the next byte.
func (j *jsonFormat) skipBlockComment() error {
	comment, _, closed := bytes.Cut(j.sample(), []byte("*/"))
	if !closed {
		return fmt.Errorf("a comment is not closed within %d KiB", SampleSize>>10)
	}
	j.line += bytes.Count(comment, []byte("\n"))
	j.lineHasValue = true
	j.in.Discard(len(comment) + len("*/"))
	return nil
}

// object reads the members of the open object. It returns nil if the object is no message: either
// it has entered a container, or it has read the members that follow one.
func (j *jsonFormat) object(afterContainer bool) (*fields, error) {
	if records := j.names[roleRecords]; records != "" && !strings.EqualFold(j.path(), records) {
		return j.envelope(records)
	}
	raw := fields{isJSON: true}
	j.members = j.members[:0]
	for {
		c, err := j.inside()
		if err != nil {
			return nil, err
		}
		if c == '}' {
			j.leave()
			if afterContainer {
				return nil, nil
			}
			if j.needsWhole(&raw) {
				raw.whole = "{" + strings.TrimSuffix(string(j.members), ",") + "}"
			}
			return j.decode(&raw)
		}
		key, err := j.key(c)
		if err == nil {
			c, err = j.inside()
		}
		if err != nil {
			return nil, err
		}
		col := j.column(key[1 : len(key)-1])
		if c == '[' && !raw.has(roleTopic) && j.isContainer(col.name) {
			j.enter(c, j.path())
			return nil, nil
		}
		text, ok := j.unescapedTopic(col)
		if !ok {
			text, err = j.value()
		}
		if err == errTooLong && c == '[' {
			return nil, fmt.Errorf("%w; if the messages are nested in %.80q, add %s",
				err, col.name, fieldsFlag(roleRecords, col.name))
		} else if err != nil {
			return nil, err
		}
		if col.role == roleTopic && col.rank > 0 && text[0] != '"' { // A "channel" may be the number of an input.
			col = j.guess.apply(column{name: col.name, address: col.address})
		}
		raw.add(col, text)
		j.addNested(&raw, col.name, text)
		if j.needsWhole(&raw) {
			j.members = fmt.Appendf(j.members, "%s:%s,", key, text)
		}
		if col.name == "packet" { // This is where "mqttx sub" puts the flags.
			var flags struct{ QoS, Retain json.RawMessage }
			if json.Unmarshal([]byte(text), &flags) == nil && flags.QoS != nil && flags.Retain != nil {
				raw.add(j.column("qos"), string(flags.QoS))
				raw.add(j.column("retain"), string(flags.Retain))
			}
		}
	}
}

// inside is like skipSpace, but the end of the text is an error.
func (j *jsonFormat) inside() (byte, error) {
	c, err := j.skipSpace()
	if err == io.EOF {
		err = errCut
	}
	return c, err
}

// key reads a key that begins with c, and its colon. It returns the key with its quotes.
func (j *jsonFormat) key(c byte) (string, error) {
	if c != '"' {
		return "", fmt.Errorf("invalid JSON: expected a key in double quotes, not %q", c)
	}
	key, err := j.value()
	if err == nil {
		c, err = j.inside()
	}
	if err != nil {
		return "", err
	}
	if c != ':' {
		return "", fmt.Errorf("invalid JSON: expected a colon after %.40q; if a payload has unescaped quotes, %s",
			key, recordJSON)
	}
	j.in.Discard(1)
	return key, nil
}

func (j *jsonFormat) column(key string) column {
	c, ok := j.columns[key]
	if !ok {
		if j.columns == nil || len(j.columns) == maxKeys {
			j.columns = map[string]column{}
		}
		name := key
		if strings.Contains(key, `\`) {
			json.Unmarshal([]byte(`"`+key+`"`), &name) // The key is a valid string.
		}
		c = j.guess.apply(j.names.column(name))
		if c.name != "" { // An overlong key has no name, and is not kept.
			j.columns[key] = c
		}
	}
	return c
}

var firstTopic = lazyregexp.New(`(?i)^\[\s*\{[^\]]*"(topic|subject)"\s*:`)

// isContainer reports whether the array that comes next holds messages, and is not a payload.
func (j *jsonFormat) isContainer(key string) bool {
	if j.names.roleOf(key) != roleNone || j.names.states(roleRecords) {
		return false
	}
	key = strings.ToLower(key)
	if key == "messages" || !slices.Contains(containers, key) {
		return key == "messages"
	}
	ahead, _ := j.in.Peek(4 << 10)
	array, _, _ := bytes.Cut(ahead, []byte("]"))
	return firstTopic().Match(ahead) || j.names.appearIn(array)
}

var nextObject = lazyregexp.New(`\}[\s,]*\{\s*"`)

// unescapedTopic reads a topic that mosquitto_sub has printed with %t before the key "hex", if
// that is not valid JSON because of a quote or a backslash. It returns a JSON string.
func (j *jsonFormat) unescapedTopic(c column) (string, bool) {
	if c.role != roleTopic || len(j.open) > 1 {
		return "", false
	}
	ahead, _ := j.in.Peek(4 << 10)
	line, _, _ := bytes.Cut(ahead, []byte("\n"))
	end := bytes.Index(line, []byte(`","hex":"`))
	if end < 1 || line[0] != '"' || json.Valid(fmt.Appendf(nil, `{"topic":%s"}`, line[:end])) {
		return "", false
	}
	if nextObject().Match(line[:end]) { // The key belongs to a later message in the same line.
		return "", false
	}
	quoted, _ := json.Marshal(string(line[1:end])) // A string always has an encoding.
	j.in.Discard(end + 1)
	return string(quoted), true
}

// value reads one value and checks that it is valid.
func (j *jsonFormat) value() (string, error) {
	var b []byte
	var depth int
	var quoted, escaped bool
	for {
		c, err := j.in.ReadByte()
		if err == io.EOF {
			return "", endError(b)
		} else if err != nil {
			return "", damaged(err)
		}
		unterminated := quoted && c == '\n'
		endsValue := !quoted && depth == 0 && strings.IndexByte(",}] \t\r\n", c) >= 0
		if unterminated || endsValue {
			j.in.UnreadByte()
			break
		}
		j.size++
		if j.size > maxRecord {
			return "", errTooLong
		}
		b = append(b, c)
		switch {
		case escaped:
			escaped = false
		case quoted:
			quoted = c != '"'
			escaped = c == '\\'
		case c == '"':
			quoted = true
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			depth--
		case c == '\n':
			j.line++
		}
		if !quoted && depth == 0 && strings.IndexByte(`"}]`, c) >= 0 {
			break
		}
	}
	if !json.Valid(b) {
		return "", fmt.Errorf("invalid JSON in %.40q: %w", b, json.Unmarshal(b, new(json.RawMessage)))
	}
	return string(b), nil
}

// endError explains why a value reaches the end of the text. If a bracket is missing in the middle of
// the log, the value includes the later messages, and must not be mistaken for an incomplete last one.
func endError(value []byte) error {
	err := json.NewDecoder(bytes.NewReader(value)).Decode(new(json.RawMessage))
	if errors.As(err, new(*json.SyntaxError)) {
		return fmt.Errorf("invalid JSON in %.40q: %w", value, err)
	}
	return errCut
}

// decode converts the JSON values of a message to text.
func (j *jsonFormat) decode(f *fields) (*fields, error) {
	if topic := f.values[roleTopic]; topic.present && topic.text[0] != '"' && topic.text != "null" {
		return nil, fmt.Errorf("%q cannot be %.40s: expected a string", topic.name, printable(topic.text))
	}
	payload := f.values[rolePayload].text
	for r := roleNone + 1; r < roles; r++ {
		switch v := &f.values[r]; {
		case !v.present:
		case v.text[0] == '"':
			v.text = unquoteJSON(v.text)
		case v.text == "null":
			v.text = ""
			v.present = r == rolePayload
		case r == roleClient && (v.text[0] == '{' || v.text[0] == '['):
			*v = value{}
		}
	}
	if payload != "" && !f.has(roleBase64) && !f.has(roleHex) {
		j.decodePayload(f, payload)
	}
	return f, nil
}

var jsonEscapes = lazyregexp.New(`(\\u....|\\.)+`)

// unquoteJSON returns the text of a valid JSON string. It keeps the bytes that are not UTF-8, each of which
// encoding/json would replace with the same three bytes.
func unquoteJSON(quoted string) (text string) {
	if utf8.ValidString(quoted) {
		json.Unmarshal([]byte(quoted), &text)
		return text
	}
	return jsonEscapes().ReplaceAllStringFunc(quoted[1:len(quoted)-1], func(escapes string) string {
		return unquoteJSON(`"` + escapes + `"`)
	})
}

// decodePayload handles the payloads that are not simply the text of a JSON string.
func (j *jsonFormat) decodePayload(f *fields, raw string) {
	v := &f.values[rolePayload]
	length, err := strconv.Atoi(f.values[roleLength].text)
	stated := err == nil
	if raw[0] == '"' || raw == "null" {
		// A string may also be shorter because %j cuts it at a NUL, so %J needs other evidence.
		if stated && length == len(raw) && (j.embedded || raw == "null") {
			v.text = raw
			j.embedded = true
		} else if strings.EqualFold(f.values[roleTopic].name, "subject") &&
			strings.EqualFold(v.name, "data") &&
			!f.has(roleEncoding) {
			if _, err := base64.StdEncoding.DecodeString(v.text); err == nil {
				j.notes.add(`"data" was read as base64 where it is valid, as NATS tools write it`)
				f.set(column{role: roleEncoding}, "base64")
			}
		}
		return
	}
	if strings.Contains(raw, "\n") { // The indentation belongs to the log.
		var compact bytes.Buffer
		json.Compact(&compact, []byte(raw)) // The value is valid.
		v.text = compact.String()
	}
	if strings.Contains(raw, `"Buffer"`) { // This is how Node.js writes bytes.
		var buffer struct {
			Type string
			Data []byte
		}
		if json.Unmarshal([]byte(raw), &buffer) == nil && buffer.Type == "Buffer" {
			v.text = string(buffer.Data)
		}
	}
	j.embedded = j.embedded || stated
	if stated && length != len(v.text) {
		f.values[roleLength] = value{}
		j.reformatted++
	}
}

// noteLosses reports what the format %J has done to the payloads.
func (j *jsonFormat) noteLosses() {
	if j.embedded && j.blank > 0 {
		j.notes.add(fmt.Sprintf(
			"the recorder dropped payloads that were not JSON, and left blank lines for %d; %s instead of %%J",
			j.blank, recordJSON))
	}
	if j.reformatted > 0 {
		j.notes.add(fmt.Sprintf("the recorder reformatted payloads, which changed the size of %d; %s instead of %%J",
			j.reformatted, recordJSON))
	}
}
