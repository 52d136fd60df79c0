package msglog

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
	// maxNested is how much of a nested JSON value is searched for keys.
	maxNested = 1 << 10
)

// sensorWords occur in the names of fields that have a sensor or what it measures.
var sensorWords = strings.Fields("sensor device dev eui deveui imei node mote station meter machine probe tag room " +
	"measurement reading readings metric metrics telemetry signal rssi snr battery " +
	"tank pump valve door temp temperature celsius hum humidity moisture pressure co pm wind rain flow speed " +
	"vibration accel voltage volt volts current power energy lat latitude lon longitude " +
	"messstelle messwert raum temperatur feuchte luftfeuchte druck spannung leistung " +
	"capteur mesure température humidité pression temperatura humedad presión")

// measuredUnits are the same in every language. Those that are also common words or abbreviations are left out.
var measuredUnits = strings.Fields("°c °f ℃ %rh hpa kpa mbar ppm lux rpm dbm mv kw kwh cm m/s km/h m³ µg/m³")

// sensorNames are like sensorWords, but count only as a whole name, because "unit price" is no measurement.
var sensorNames = strings.Fields("unit value values data payload fields wert valeur valor")

// numberedInput matches the names that data loggers give their inputs, such as T1 and AI_02.
var numberedInput = lazyregexp.New(`^[A-Za-z]{1,2}[ _-]?\d{1,2}$`)

// fraction matches a number with decimal places, unless it has two, like a price.
var fraction = lazyregexp.New(`^[-+]?\d+[.,](\d|\d{3,}|\d+e[-+]?\d+)$`)

var jsonKey = lazyregexp.New(`"[^"]+"\s*:`)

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

// hasReadings reports whether a record names a sensor, a measurement or a unit, or consists mostly of numbers.
func (f *fields) hasReadings() bool {
	var readings, labels int
	for _, m := range f.members {
		text := strings.ToLower(strings.Trim(m.text, `" `))
		switch {
		case namesSensor(m.name), nestsSensor(m.text), endsWithUnit(text):
			return true
		case m.role == roleTime, m.role == roleDate, text == "", text == "null":
		case fraction().MatchString(text): // A whole number may be a count or a code, but a fraction has been measured.
			readings += readingsPerLabel
		case isReading(text):
			readings++
		default:
			labels++
		}
	}
	return readings > 0 && readings >= readingsPerLabel*labels
}

// namesSensor reports whether the name of a field has a sensor, a measurement or a unit.
func namesSensor(name string) bool {
	isSensorWord := func(w string) bool {
		w = strings.TrimRightFunc(strings.ToLower(w), unicode.IsDigit)
		return slices.Contains(sensorWords, w) || slices.Contains(measuredUnits, w)
	}
	lower := strings.ToLower(name)
	return slices.Contains(sensorNames, lower) || numberedInput().MatchString(name) || endsWithUnit(lower) ||
		slices.ContainsFunc(word().FindAllString(name, -1), isSensorWord)
}

// nestsSensor reports whether a value is JSON with a key that names a sensor.
func nestsSensor(text string) bool {
	keys := jsonKey().FindAllString(text[:min(len(text), maxNested)], -1)
	return slices.ContainsFunc(keys, func(key string) bool { return namesSensor(strings.Trim(key, `": `)) })
}

// endsWithUnit reports whether a text in lower case ends with one of measuredUnits, which may be in brackets.
func endsWithUnit(text string) bool {
	text = strings.TrimRight(text, ")] ")
	return slices.ContainsFunc(measuredUnits, func(unit string) bool {
		before, ok := strings.CutSuffix(text, unit)
		last, _ := utf8.DecodeLastRuneInString(before)
		return ok && !unicode.IsLetter(last)
	})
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
