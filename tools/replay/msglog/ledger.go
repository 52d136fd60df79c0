package msglog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"sheaf/internal/base/lazyregexp"
)

const (
	// maxListed is how many names a note lists.
	maxListed = 20
	// recordWeight stands for the headers that a record would need as a message, in bytes.
	recordWeight = 50
	// maxSkippedShare is the share of a log's weight that may be skipped without a doubt.
	maxSkippedShare = 0.1
	// maxRemark is the mean number of bytes by which another field may exceed one named "payload" without a doubt.
	// Loggers put a sentence of their own into "msg" or "message".
	maxRemark = 100
)

// topicForm matches text with levels, as MQTT, NATS and Redis separate them.
var topicForm = lazyregexp.New(`^[/$]?[\pL\d_ -]*\pL[\pL\d_ -]*([/.]|:\pL)[^{"]+$`)

func isLikeTopic(text string) bool {
	const longest = 512
	text = strings.ReplaceAll(strings.Trim(text, `" `), `\/`, "/")
	return len(text) <= longest && topicForm().MatchString(text) && !isTime(text)
}

// metadataWords end the names of fields whose values only resemble topics, such as "m/s" or a host's name.
var metadataWords = strings.Fields(
	"host hostname broker server unit units version firmware fw mac file logger caller timezone tz mime")

func isMetadata(name string) bool {
	words := word().FindAllString(name, -1)
	isMediaType := strings.EqualFold(strings.Join(words, ""), "contenttype")
	return isMediaType || (len(words) > 0 && slices.Contains(metadataWords, strings.ToLower(words[len(words)-1])))
}

// A fieldUse says what has become of one field throughout a log.
type fieldUse struct {
	name      string
	role      role // role is roleNone unless the field was used.
	isIgnored bool // isIgnored is set if any of its content was left out.
	isInWhole bool // isInWhole is set if it was part of a record that became a payload.
	topics    int  // topics counts its ignored values that resemble a topic, in messages that have none.
}

// A ledger accounts for the records and the fields of a log, and finds what is ambiguous about them.
type ledger struct {
	names Fields

	used, retained, skipped int
	withoutTopic, whole     int // These count the used records that lack a topic, and those that became a payload.
	firstSkipped            int // firstSkipped is a line.
	isComplete              bool
	hasClearTopic           bool // hasClearTopic is set if a topic stood in a named field, or had levels.

	// doubtful is the weight of the skipped records that may be messages. The latest record's weight waits in
	// trailer, because the last record of a log may describe the recording.
	usedWeight, doubtful, trailer int

	// rival is the first ignored field that has a name for a payload.
	rival                    string
	rivalBytes, payloadBytes int
	remarkBytes              int // remarkBytes is how much of rivalBytes a logger's own sentences can explain.

	first   *fields     // first is the first record, which may turn out to be an envelope.
	fields  []*fieldUse // fields has the first maxColumns names.
	byName  map[string]*fieldUse
	hasRole [roles]bool
}

// field returns the entry of a column. An entry beyond the bound is not kept.
func (l *ledger) field(c column) *fieldUse {
	l.hasRole[c.role] = true
	if u := l.byName[c.name]; u != nil {
		return u
	}
	u := &fieldUse{name: c.name}
	if len(l.fields) < maxColumns {
		l.fields = append(l.fields, u)
		l.byName[c.name] = u
	}
	return u
}

// begin enters the fields of the next record.
func (l *ledger) begin(f *fields) {
	l.first = cmp.Or(l.first, f)
	l.doubtful += l.trailer
	l.trailer = 0
	for _, m := range f.members {
		l.field(m.column)
	}
}

// skip counts a record that is not replayed.
func (l *ledger) skip(f *fields) {
	l.begin(f)
	l.skipped++
	if l.skipped == 1 || f.line < l.firstSkipped {
		l.firstSkipped = f.line
	}
	isHeader := l.used == 0 && (l.skipped == 1 || !f.hasTime())
	if !isHeader && !l.names.excludes(f) {
		l.trailer = recordWeight + f.size
	}
}

// use counts a message.
func (l *ledger) use(f *fields, isRetained bool) {
	l.begin(f)
	if isRetained {
		l.retained++
		return
	}
	l.used++
	l.usedWeight += recordWeight + f.size
	if f.lacksTopic {
		l.withoutTopic++
	} else if !l.hasClearTopic {
		l.hasClearTopic = !f.isPositional || isLikeTopic(f.values[roleTopic].text)
	}
	if f.isWhole {
		l.whole++
	}
	for _, m := range f.members {
		l.useMember(f, m)
	}
}

func (l *ledger) useMember(f *fields, m value) {
	u := l.field(m.column)
	u.isInWhole = u.isInWhole || (f.isWhole && !m.isNested)
	switch {
	case f.uses(m):
		u.role = m.role
		if m.role.kind() == rolePayload {
			l.payloadBytes += len(m.text)
		}
		if strings.EqualFold(m.name, "payload") {
			l.remarkBytes += maxRemark
		}
	case f.isWhole, m.text == "", m.text == "null":
	default:
		u.isIgnored = true
		if f.lacksTopic && isLikeTopic(m.text) {
			u.topics++
		}
		if m.role == f.payloadRole() {
			l.rivalBytes += len(m.text)
			l.rival = cmp.Or(l.rival, m.name)
		}
	}
}

// finish ends the log. It returns an error if the user has named a field that no record has.
func (l *ledger) finish() error {
	l.isComplete = true
	if path := l.names[roleRecords]; path != "" && l.records() == 0 {
		return fmt.Errorf("--fields names %.80q as the records, but the log has no objects there", path)
	}
	r := l.names.missing(func(r role) bool { return l.hasRole[r] || r == roleRecords })
	if r == roleNone || l.records() == 0 {
		return nil
	}
	err := l.names.missingError(r, l.namesOf(func(*fieldUse) bool { return true }))
	advice := l.first.pathAdvice(r, l.names[r])
	if advice == "" || l.records() == 1 {
		advice = cmp.Or(l.first.nestingAdvice(), advice)
	}
	if advice != "" {
		return fmt.Errorf("%w; %s", err, advice)
	}
	return err
}

func (l *ledger) records() int { return l.used + l.retained + l.skipped }

func (l *ledger) namesOf(selects func(*fieldUse) bool) (names []string) {
	for _, u := range l.fields {
		if selects(u) {
			names = append(names, u.name)
		}
	}
	return names
}

// quoteAll lists up to maxListed names.
func quoteAll(names []string) string {
	var quoted []string
	for _, name := range names[:min(len(names), maxListed)] {
		quoted = append(quoted, fmt.Sprintf("%.80q", name))
	}
	if len(names) > maxListed {
		quoted = append(quoted, "and more")
	}
	return strings.Join(quoted, ", ")
}

// account returns a line about the records, and one about the fields.
func (l *ledger) account() []string {
	if l.records() == 0 {
		return nil
	}
	records := fmt.Sprintf("records: %d used, %d skipped", l.used, l.skipped)
	if l.retained > 0 {
		records += fmt.Sprintf(", %d left out as retained", l.retained)
	}
	if !l.isComplete {
		records += "; the rest was not read"
	}
	var parts []string
	list := func(label string, selects func(*fieldUse) bool) {
		if names := l.namesOf(selects); names != nil {
			parts = append(parts, label+" "+quoteAll(names))
		}
	}
	for r := roleNone + 1; r < roles; r++ {
		list(roleLabels[r]+" from", func(u *fieldUse) bool { return u.role == r })
	}
	list("payload from the whole record with", func(u *fieldUse) bool { return u.isInWhole })
	list("ignored:", func(u *fieldUse) bool { return u.isIgnored })
	if parts == nil {
		return []string{records}
	}
	return []string{records, "fields: " + strings.Join(parts, "; ")}
}

// notes returns the sentences about the records that were skipped or completed.
func (l *ledger) notes() (all []string) {
	if l.skipped > 0 {
		all = append(all, fmt.Sprintf("records that were not read as messages were skipped, the first in line %d",
			l.firstSkipped))
	}
	if l.withoutTopic > 0 && !l.names.states(roleTopic) {
		all = append(all, fmt.Sprintf(
			"no topic was found in %d of %d messages, so they were given the topic %q; if a field has it, add --fields topic=NAME",
			l.withoutTopic, l.used, assumedTopic))
	}
	if l.whole > 0 && !l.names.states(rolePayload) {
		all = append(all, fmt.Sprintf(
			"the whole record was read as the payload of %d of %d messages; to use one field only, add --fields payload=NAME",
			l.whole, l.used))
	}
	return all
}

// doubts returns a cause and a flag for each choice that has left out something which may decide a forecast.
func (l *ledger) doubts() (all []string) {
	if float64(l.doubtful) > maxSkippedShare*float64(l.doubtful+l.usedWeight) {
		all = append(all, fmt.Sprintf("%d of %d records were skipped, although they may be messages; "+
			`add --fields payload= to replay every record that has a time in full, or name a field that only the messages have, as in --fields topic=NAME`,
			l.skipped, l.records()))
	}
	if l.rivalBytes > l.payloadBytes+l.remarkBytes && !l.names.states(rolePayload) {
		taken := l.namesOf(func(u *fieldUse) bool { return u.role.kind() == rolePayload })
		all = append(all, fmt.Sprintf(
			`the payload may be in %s or in the larger field %q; add %s for the latter, or --fields payload= for the whole record`,
			quoteAll(taken), l.rival, fieldsFlag(rolePayload, l.rival)))
	}
	mayHaveTopics := func(u *fieldUse) bool { return 2*u.topics > l.used && !isMetadata(u.name) }
	if names := l.namesOf(mayHaveTopics); names != nil && !l.names.states(roleTopic) {
		all = append(all, fmt.Sprintf(
			`the topics may be in the ignored field %s; add %s if they are, or --fields topic= if there are none`,
			quoteAll(names), fieldsFlag(roleTopic, names...)))
	}
	return all
}

// packetColumns are the columns of Wireshark's packet list, apart from the time.
var packetColumns = strings.Fields("no. source destination protocol length info")

// lookalike says what else the file may be, if no topic shows that it is a message log. It may return "".
func (l *ledger) lookalike() string {
	const leastPacketColumns = 4
	columns := l.namesOf(func(u *fieldUse) bool { return slices.Contains(packetColumns, strings.ToLower(u.name)) })
	switch {
	case l.hasClearTopic:
	case len(columns) >= leastPacketColumns:
		return packetList
	case l.isComplete && l.used == 1:
		return "the file has only one record and no clear topic, like the error message of a failed download"
	}
	return ""
}
