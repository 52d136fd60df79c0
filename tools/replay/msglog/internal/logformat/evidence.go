package logformat

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"sheaf/internal/base/lazyregexp"
)

const (
	// evidenceSample is how many records are examined for evidence that they are messages.
	evidenceSample = 100
	// readingsPerLabel is how many numbers a row of measurements has for each of its other values, at least.
	readingsPerLabel = 3
)

// sensorWords occur in the names of fields that have a sensor or what it measures.
var sensorWords = strings.Fields("sensor device dev eui deveui imei node mote station meter machine probe tag room " +
	"measurement reading readings metric metrics telemetry signal rssi snr battery " +
	"temp temperature temperatur celsius hum humidity moisture pressure druck co pm ppm lux wind rain flow rpm speed " +
	"vibration accel voltage volt volts current power energy kw kwh lat latitude lon longitude")

// sensorNames are like sensorWords, but count only as a whole name, because "unit price" is no measurement.
var sensorNames = strings.Fields("unit value values data payload fields wert valeur valor")

// numberedInput matches the names that data loggers give their inputs, such as T1 and AI_02.
var numberedInput = lazyregexp.New(`^[A-Za-z]{1,2}[ _-]?\d{1,2}$`)

// evidence judges whether a file has messages. Almost any table or log has a time, and so can be replayed.
type evidence struct {
	examined, fitting int
	// topicField names the position of the topic in a line, or is empty if the records have no topic.
	topicField string
}

// add examines the next record.
func (e *evidence) add(f *fields) {
	if e.examined == evidenceSample {
		return
	}
	e.examined++
	if f.isLikeMessage() {
		e.fitting++
	}
	if !f.lacksTopic {
		e.topicField = f.values[roleTopic].name
	}
}

// doubts returns the cause and the remedy if most records are not like messages.
func (e *evidence) doubts() []string {
	const cause = "nothing shows that this file has pub-sub messages or sensors' readings; if it does, add "
	switch {
	case 2*e.fitting >= e.examined:
		return nil
	case e.topicField != "":
		return []string{cause + fieldsFlag(roleTopic, e.topicField) + " to confirm the topic"}
	}
	return []string{cause + "--fields topic=NAME, or --fields topic= if it has no topics"}
}

// isLikeMessage reports whether a record shows that it is a message.
func (f *fields) isLikeMessage() bool {
	switch {
	case f.isPositional:
		// Any line with a time has a next word, and a program's log continues with a sentence.
		isSentence := f.hasTime() && isProse(f.values[rolePayload].text)
		return !isSentence || isLikeTopic(f.values[roleTopic].text)
	case f.lacksTopic && f.isWhole:
		return f.hasReadings()
	}
	return true // The log names a topic or a payload.
}

// isProse reports whether a text begins with a word, and has several.
func isProse(text string) bool {
	first, _ := utf8.DecodeRuneInString(text)
	return unicode.IsLetter(first) && strings.Contains(text, " ")
}

// hasReadings reports whether a record names a sensor or a measurement, or consists mostly of numbers.
func (f *fields) hasReadings() bool {
	var readings, labels int
	for _, m := range f.members {
		text := strings.ToLower(strings.Trim(m.text, `" `))
		switch {
		case namesSensor(m.name):
			return true
		case m.role == roleTime, m.role == roleDate, text == "", text == "null":
		case isReading(text):
			readings++
		default:
			labels++
		}
	}
	return readings > 0 && readings >= readingsPerLabel*labels
}

func namesSensor(name string) bool {
	isSensorWord := func(w string) bool {
		return slices.Contains(sensorWords, strings.TrimRightFunc(strings.ToLower(w), unicode.IsDigit))
	}
	return slices.Contains(sensorNames, strings.ToLower(name)) || numberedInput().MatchString(name) ||
		slices.ContainsFunc(word().FindAllString(name, -1), isSensorWord)
}

// isReading reports whether a text in lower case is a number, the state of a switch, or an array that begins with one.
func isReading(text string) bool {
	if items, isArray := strings.CutPrefix(text, "["); isArray {
		first, _, _ := strings.Cut(items, ",")
		text = strings.Trim(first, "[] \t\r\n")
	}
	_, err := parseNumber(text)
	return err == nil || slices.Contains([]string{"true", "false", "on", "off"}, text)
}
