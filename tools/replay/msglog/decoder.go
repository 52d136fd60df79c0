package msglog

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"unicode/utf8"

	"sheaf/internal/base/lazyregexp"
	"sheaf/internal/base/usertext"
)

const (
	// maxRecord bounds a line, and a record that spans several lines.
	maxRecord = 16 << 20
	// SampleSize is how much of a log decides its format, and so how much of a file's start [IsLog] can use.
	SampleSize = 64 << 10

	maxNotes = 16
)

// These are the remedies for logs that lack something.
const (
	recordJSON = `record with mosquitto_sub -t '#' -R -F %j`
	recordHex  = `record with mosquitto_sub -t '#' -R -F '{"t":%U,"qos":%q,"topic":"%t","hex":"%x"}'`
)

// A logRecord is a message as a log states it.
type logRecord struct {
	Line          int
	Stamp         timestamp // Stamp is zero if the decoder ignores times.
	Client, Topic string
	Payload       []byte // Payload is owned by the caller.
	QoS           uint8
	// Retained marks a stored message that the broker sent because the recorder subscribed.
	// Marked reports whether the log states that for this record.
	Retained, Marked bool
}

// A format parses one kind of log.
type format interface {
	// next returns the fields of the next message, or io.EOF.
	next() (*fields, error)
}

// A decoder reads the records of a log.
type decoder struct {
	text      *text
	messages  *messageFilter // messages is nil until the format is known.
	clock     *clock         // clock is nil if times are ignored.
	ledger    ledger
	lookalike string // lookalike says what else the lines of the file seem to be, or is empty.
}

// newDecoder returns a decoder. If timed is set, every record needs a valid time.
func newDecoder(r io.Reader, timed bool) *decoder {
	d := &decoder{text: newText(r), ledger: ledger{byName: map[string]*fieldUse{}}}
	if timed {
		d.clock = &clock{notes: &d.text.notes}
	}
	return d
}

// SetFields must be called before Next, if at all.
func (d *decoder) SetFields(n Fields) {
	d.text.names = n
	d.ledger.names = n
}

// Account says how many records have been used and skipped so far, and what each field was taken for.
func (d *decoder) Account() []string { return d.ledger.account() }

// Doubts returns the cause and the remedy for each ambiguity so far.
func (d *decoder) Doubts() []string {
	isConfirmed := d.text.names.states(roleTopic) || d.text.names.states(rolePayload)
	if l := &d.ledger; l.isComplete && l.records() == 1 && !l.hasClearTopic && !isConfirmed {
		if advice := l.first.nestingAdvice(); advice != "" {
			return []string{advice}
		}
	}
	if other := cmp.Or(d.lookalike, d.ledger.lookalike()); other != "" && !isConfirmed {
		return []string{
			other + `; if it is a message log, add --fields topic=NAME, or --fields topic= if it has no topics`,
		}
	}
	doubts := d.ledger.doubts()
	if d.clock != nil && !d.text.names.states(roleDate) {
		doubts = append(doubts, d.clock.doubts()...)
	}
	return doubts
}

// Notes returns the sentences that say how the log has been interpreted so far.
func (d *decoder) Notes() []string { return slices.Concat([]string(d.text.notes), d.ledger.notes()) }

// Next returns the next record, or io.EOF. It must not be called again after an error.
func (d *decoder) Next() (logRecord, error) {
	if d.messages == nil {
		return d.first()
	}
	return d.next()
}

// first chooses the format, and returns the first record.
func (d *decoder) first() (logRecord, error) {
	tooWide := wideHeader(d.text.sample())
	format, _, err := detect(d.text, d.clock != nil)
	if err != nil {
		return logRecord{}, cmp.Or(tooWide, fmt.Errorf("line 1: %w", err))
	}
	_, isLines := format.(*linesFormat)
	if isLines {
		d.lookalike = lookalikeOfLines(sampleLines(d.text.sample()))
	}
	guessFields(d.text, format, d.clock != nil)
	d.messages = newMessageFilter(d.text, format, &d.ledger)

	r, err := d.next()
	if err != nil && err != io.EOF && isLines {
		return r, cmp.Or(tooWide, err)
	}
	return r, err
}

func (d *decoder) next() (r logRecord, err error) {
	f, line, err := d.messages.next()
	if err == io.EOF {
		return r, cmp.Or(d.ledger.finish(), err)
	} else if err == nil {
		r, err = f.record(d.text, d.clock)
	}
	if errors.Is(err, errNoTime) && f.lacksTopic {
		if advice := f.nestingAdvice(); advice != "" {
			err = fmt.Errorf("%w: %s", errNoTime, advice)
		}
	}
	if err != nil {
		return r, fmt.Errorf("line %d: %w", line, err)
	}
	r.Line = line
	d.ledger.use(f, r.Retained)
	return r, nil
}

// IsLog reports whether a file that begins with head is probably a log. That includes some unsupported
// logs, for which a Reader returns only an error with the remedy.
func IsLog(head []byte) bool {
	t := newText(bytes.NewReader(head))
	isWideTable := wideHeader(t.sample()) != nil && utf8.Valid(t.sample()[:maxColumns])
	_, likely, _ := detect(t, true)
	return likely || isWideTable
}

// unreadable lists the files that are likely to be mistaken for a supported log.
var unreadable = []struct{ pattern, problem string }{
	{
		`^(PK\x03\x04(?s:.*)(xl/|opendocument\.spreadsheet)|\x{fffd}\x{fffd}\x11\x{871})`,
		"this looks like a spreadsheet; save it as CSV",
	},
	{`^(.*\n){1,5}(\[\s*)?\{\s*"`, "this looks like JSON below other text; remove the lines above it"},
	{`^\s*<(\?xml|root>)`, "this looks like XML; export the messages as JSON or CSV"},
	{`(?m)^\s*messages:\r?\n\s*- `, "this looks like YAML; export the messages as JSON or CSV"},
	{
		`(?m)^(\[.*\] .{1,4} +)?topic: .*, qos: \d|^\[.*\] .{1,4} +payload: `,
		"this looks like the default output of mqttx sub; record with --output-mode clean",
	},
	{
		`(?m)^Client \S+ (sending CONNECT|received PUBLISH)`,
		"this looks like the output of mosquitto_sub -d; omit -d and " + recordJSON,
	},
	{
		`(?m)^[\dT:-]+: (mosquitto version|New (client )?connect|(Received|Sending) (PUBLISH|PING))`,
		"this looks like the broker's own log, which has no payloads; " + recordJSON,
	},
}

const packetList = "this looks like a list of packets, and replay needs the capture itself"

// otherJSON lists the exports that have times, but whose records are not messages.
var otherJSON = []struct {
	start   func() *regexp.Regexp
	problem string
}{
	{
		lazyregexp.New(`^\s*\{\s*"log"\s*:\s*\{(?s:.*)"(creator"\s*:\s*\{|startedDateTime")`),
		"this looks like a browser's HAR file; for its HTTP requests, replay needs a capture; for its WebSocket messages, " +
			"add --fields records=log.entries._webSocketMessages,payload=data (with b64=data instead if they are binary)",
	},
	{lazyregexp.New(`^[\s\[]*\{\s*"_?index"\s*:(?s:.*)"layers"\s*:\s*\{`), packetList},
}

// lookalikes lists other text that has a time and a word at the start of its lines.
var lookalikes = []struct {
	line    func() *regexp.Regexp
	problem string
}{
	{lazyregexp.New(`^[^{"/]* IP6? \S+ > \S+: `), packetList},
	{
		lazyregexp.New(`^[\d\WTZ]+\b(TRACE|DEBUG|INFO|WARN|WARNING|ERROR)[\]:\s,;|]`),
		"this looks like a program's own log",
	},
}

// lookalikeOfLines says what most of the lines look like, unless that is messages.
func lookalikeOfLines(lines []string) string {
	lines = slices.DeleteFunc(lines, isFiller)
	for _, l := range lookalikes {
		if others := slices.DeleteFunc(slices.Clone(lines), l.line().MatchString); 2*len(others) < len(lines) {
			return l.problem
		}
	}
	return ""
}

// detect chooses the format. Almost any text can be split into topics and payloads, so likely
// reports whether there is better evidence than that.
func detect(t *text, timed bool) (f format, likely bool, err error) {
	sample := t.sample()
	if jsonStart().Match(sample) {
		for _, other := range otherJSON {
			if len(t.names) == 0 && other.start().Match(sample) {
				return nil, true, errors.New(other.problem)
			}
		}
		return &jsonFormat{text: t}, true, nil
	}
	if err := usertext.CheckMark(sample); err != nil {
		return nil, true, err
	}
	lines := sampleLines(sample)
	if f := detectNATS(t, lines); f != nil {
		return f, true, nil
	}
	if f := detectInflux(t, lines); f != nil {
		return f, true, nil
	}
	table, headerErr := detectTable(t, lines)
	if table != nil {
		return table, true, nil
	}
	if m := titledJSON().FindSubmatch(sample); m != nil {
		t.line += bytes.Count(m[1], []byte("\n"))
		t.in.Discard(len(m[1]))
		t.notes.add(fmt.Sprintf("the text above line %d was skipped", t.line))
		return &jsonFormat{text: t}, true, nil
	}
	for _, u := range unreadable {
		if regexp.MustCompile(u.pattern).Match(sample) {
			return nil, true, errors.New(u.problem)
		}
	}
	if t.names.needHeader() {
		return nil, true, missingField(t, lines)
	}
	g := findGrid(lines)
	if headerErr != nil && !g.isData(1) {
		return tableWithoutTopic(t, lines, g, headerErr)
	}
	if f := detectBodies(t, lines); f != nil {
		return f, true, nil
	}

	layout, likely := detectLines(t, lines)
	switch {
	case g == nil:
	case g.suitsBetter(layout, timed):
		t.notes = nil // They describe the layout, which is not used.
		return tableWithoutTopic(t, lines, g, nil)
	case timed && !layout.readsFirst(lines):
		t.notes = nil
		return tableWithoutTopic(t, lines, g, g.refusal())
	}
	layout.noteColumns(lines)
	return layout, likely, nil
}

// notes holds distinct sentences, in the order in which they first applied.
type notes []string

func (n *notes) add(note string) {
	if len(*n) < maxNotes && !slices.Contains(*n, note) {
		*n = append(*n, note)
	}
}
