package msglog

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// numbers replaces # with a number that rises from record to record, and ? with one that has no order.
func numbers(record int) *strings.Replacer {
	return strings.NewReplacer("#", fmt.Sprint(10+record), "?", fmt.Sprint(10+record*5%12))
}

// shifts returns a log of three days with four records each, in which a layout of package time stands between < and >.
// It also returns the time from the first record to the last.
func shifts(header, line string) (string, time.Duration) {
	start := time.Date(2026, 1, 19, 8, 0, 0, 0, time.UTC)
	log := header
	var at time.Time
	for i := range 12 {
		at = start.AddDate(0, 0, i/4).Add(time.Duration(i%4) * 2 * time.Hour)
		for n, part := range strings.FieldsFunc("\x00"+line, func(r rune) bool { return r == '<' || r == '>' }) {
			switch {
			case n%2 == 0:
				log += numbers(i).Replace(strings.TrimPrefix(part, "\x00"))
			case part == "unix":
				log += fmt.Sprint(at.UnixMilli())
			default:
				log += at.Format(part)
			}
		}
		log += "\n"
	}
	return log, at.Sub(start)
}

const instant = "<2006-01-02T15:04:05Z>"

var timesByValue = []struct{ name, header, line, account string }{
	{"Portuguese", "Data;Hora;Temperatura\n", "<02/01/2006;15:04:05>;#,5", `time from "Hora"; date from "Data"`},
	{"Polish, with a topic", "Data;Czas;topic;value\n", "<02.01.2006;15:04>;a/b;#", `date from "Data"; topic from "topic"; payload from "value"`},
	{"known date", "Date,Ora,x\n", "<2006-01-02,15:04>,#", `time from "Ora"; date from "Date"`},
	{"date with midnight", "Date,Ora,x\n", "<2006-01-02> 00:00:00,<15:04>,#", `time from "Ora"; date from "Date"`},
	{"compact date", "Dag,Tijd,x\n", "<20060102,15:04>,#", `time from "Tijd"; date from "Dag"`},
	{"version before the date", "fw,Dag,time\n", "1.2.#,<Jan 2 2006,15:04>", `time from "time"; date from "Dag"`},
	{"no header", "", "<02/01/2006;15:04:05>;#.5", `time from "2"; date from "1"`},
	{"no header, clock first", "", "<15:04:05;02/01/2006>;#.5", `time from "1"; date from "2"`},
	{"no header, date last", "", "<15:04:05>;hall;#;<02/01/2006>", `time from "1"; date from "4"`},
	{"no header, only numbers", "", "<2006-01-02 15:04:05>,#.5,48,7", `time from "1"`},
	{"no header, with spaces", "", "<02/01/2006 15:04:05> #.5 48", `time from "1"; payload from "2"`},
	{"unquoted JSON", "Wann,Was\n", instant + `,{"v":#,"w":2}`, `time from "Wann"`},
	{"no header, a cell like a name", "", instant + ",#.5,value", `time from "1"`},
	{"no header, below a title", "Pumps, hall 2\n", instant + ",#.5,48", `time from "1"`},
	{"title with a time", "Exported;2026-02-01 10:00;\nWann;a;b\n", instant + ";#;1", `time from "Wann"`},
	{"title with a known name", "Data, January\nWann,a,b\n", instant + ",#,1", `time from "Wann"`},
	{"unnamed index", ",temp\n", instant + ",#", `time from "1"`},
	{"GBK", "\xca\xb1\xbc\xe4,\xce\xc2\xb6\xc8\r\n", "<2006/01/02 15:04:05>,#\r", `time from "ʱ\xbc\xe4"`},
	{"topic and payload", "Wann,topic,payload\n", instant + ",a/b,#", `time from "Wann"; topic from "topic"`},
	{"number since 1970", "serial,stamp,x\n", "1500000000,<unix>,#", `time from "stamp"`},
	{"counter", "wh,stamp\n", "15000000#," + instant, `time from "stamp"`},
	{"constant time", "installed,stamp\n", "2020-01-01 10:00,<unix>", `time from "stamp"`},
	{"duration", "up,stamp\n", "00:#:00,<unix>", `time from "stamp"`},
	{"Home Assistant's CSV", "entity_id,state,last_changed\n", "sensor.hall,#," + instant, `time from "last_changed"`},
	{"Home Assistant's JSON", "", `[[{"state":"#","last_changed":"2026-01-01T10:00:00Z","last_updated":"` + instant + `"}]]`, `time from "last_updated"`},
	{
		"The Things Stack", "",
		`{"result":{"end_device_ids":{"device_id":"a"},"received_at":"` + instant + `","uplink_message":{"f_cnt":#,"received_at":"` + instant + `"}}}`,
		`time from "result.received_at"; payload from the whole record with "result"`,
	},
	{"MongoDB", "", `{"time":{"$date":"` + instant + `"},"topic":"a","payload":#}`, `time from "time.$date"; topic from "topic"`},
	{"date in JSON", "", `{"data":"<02/01/2006>","hora":"<15:04>","valor":#}`, `time from "hora"; date from "data"; payload from "valor"`},
	{"identifiers", "id,stamp\n", "15000000?,<unix>", `time from "stamp"`},
	{"two dates with times", "installed,stamp\n", "2020-01-01 10:?," + instant, `time from "stamp"`},
	{"payload with a time", "", `{"t":<unix>,"topic":"a","payload":"2020-01-01 10:#"}`, `time from "t"; topic from "topic"; payload from`},
}

func TestTimesAreFoundByTheirValues(t *testing.T) {
	for _, c := range timesByValue {
		log, want := shifts(c.header, c.line)
		r := NewReader(strings.NewReader(log), 0)
		all, err := readAll(r)
		if err != nil || len(all) != 12 || r.Doubts() != nil || !IsLog([]byte(log)) {
			t.Errorf("%s: got %d messages, %v and %q, want 12 from a log", c.name, len(all), err, r.Doubts())
			continue
		}
		if got := all[11].Time.Sub(all[0].Time); got != want {
			t.Errorf("%s: the messages span %v, want %v", c.name, got, want)
		}
		if got := r.Account()[1]; !strings.Contains(got, c.account) {
			t.Errorf("%s: got %s, want %s", c.name, got, c.account)
		}
	}
}

// numbered returns a log of twelve records.
func numbered(header, line string) string {
	log := header
	for i := range 12 {
		log += numbers(i).Replace(line) + "\n"
	}
	return log
}

func TestOtherValuesDoNotChangeTheTime(t *testing.T) {
	const seconds, days = 11 * time.Second, 11 * 24 * time.Hour
	for _, c := range []struct {
		name, header, line string
		span               time.Duration
		payload            string
	}{
		{"date as the third part", "", "08:00:#,a/b,2020-01-#", seconds, "2020-01-10"},
		{"date within a payload", "", "08:00:# hall 1,2020-01-#,5", seconds, "1,2020-01-10,5"},
		{"date as the only payload", "time,topic,value\n", "08:00:#,a/b,2020-01-#", seconds, "2020-01-10"},
		{"counter like a date", "", `{"time":"08:00:#","topic":"a","message":"202001#"}`, seconds, "20200110"},
		{"date in a JSON payload", "", `{"time":"08:00:#","topic":"a","payload":{"due":"2020-01-#"}}`, seconds, `{"due":"2020-01-10"}`},
		{"date of each device", "time,topic,payload,built\n", "08:00:#,a/b,on,20?-03-04", seconds, "on"},
		{"daily at midnight", "time,topic,payload,wh\n", "2026-01-# 00:00:00,a/b,on,15000000#", days, "on"},
		{"daily by each sensor", "Tag,time,topic,payload\n", "2026-01-?,08:00,a/b,on", days, "on"},
		{"no order at all", "Tag,Ora,topic,payload\n", "2026-01-?,08:00:?,a/b,on", days + seconds, "on"},
	} {
		all, err := readAll(NewReader(strings.NewReader(numbered(c.header, c.line)), 0))
		if err != nil || len(all) != 12 {
			t.Errorf("%s: got %d messages and %v, want 12", c.name, len(all), err)
			continue
		}
		if span := all[11].Time.Sub(all[0].Time); span != c.span || string(all[0].Payload) != c.payload {
			t.Errorf("%s: got %v and the payload %s, want %v and %s", c.name, span, all[0].Payload, c.span, c.payload)
		}
	}
}

func TestOtherValuesAreNoTime(t *testing.T) {
	for name, log := range map[string]string{
		"identifiers":      numbered("id,topic,payload\n", "15000000?,a/b,on"),
		"durations":        numbered("lap,duration\n", "#,00:?:00"),
		"the only payload": numbered("topic,value\n", "a/b,2026-01-19T08:00:#Z"),
	} {
		if _, got := readWith(log, ""); !strings.Contains(got, "no time") {
			t.Errorf("%s: got %s, want no time", name, got)
		}
	}
}

func TestOrderOfTimes(t *testing.T) {
	for values, want := range map[string]bool{
		"123451": true, "543215": true, "111111": true, "1": true, "12341": false, "43214": false,
	} {
		var c candidate
		for _, v := range values {
			c.add("08:0" + string(v))
		}
		if got := c.isInOrder(); got != want {
			t.Errorf("minutes %s: got in order: %v, want %v", values, got, want)
		}
	}
}

func TestNumbersThatAreTimes(t *testing.T) {
	for text, want := range map[string]timeKind{
		"999999999": noTime, "1000000000": epochNumber, "2499999999": epochNumber, "2500000000": noTime,
		"1767600000000000000": epochNumber, "860000000000001": noTime, "21.5": noTime, "5s": noTime, "20261301": noTime,
	} {
		if got := timeKindOf(text); got != want {
			t.Errorf("%s: got the kind %d, want %d", text, got, want)
		}
	}
}

func TestNestingIsBounded(t *testing.T) {
	for depth, isFound := range map[int]bool{maxDepth: true, maxDepth + 1: false} {
		log := rows(2, strings.Repeat(`{"a":`, depth+1)+"@"+strings.Repeat("}", depth+1))
		if _, got := readWith(log, ""); strings.HasPrefix(got, "2: ") != isFound {
			t.Errorf("a time within %d further objects: got %s, want it found: %v", depth, got, isFound)
		}
	}
	for length, isFound := range map[int]bool{maxPath: true, maxPath + 1: false} {
		log := rows(2, `{"a":{"`+strings.Repeat("b", length-len("a."))+`":{"c":@}}}`)
		if _, got := readWith(log, ""); strings.HasPrefix(got, "2: ") != isFound {
			t.Errorf("a time below a path of %d bytes: got %s, want it found: %v", length, got, isFound)
		}
	}
}

func TestHexadecimalPayloads(t *testing.T) {
	const header, named = "frame.time_epoch,mqtt.topic,mqtt.msg\n", "time=frame.time_epoch,topic=mqtt.topic,payload=mqtt.msg"
	const row, record = "@,a,7b2276223a317d", `{"t":@,"topic":"a","payload":"7b2276223a317d"}`
	for _, c := range []struct{ name, log, fields, want, note string }{
		{"named column", header + rows(2, row), named, `2: |a|{"v":1}`, "read as hexadecimal"},
		{"usual column", "t,topic,data\n" + rows(2, row), "", `2: |a|{"v":1}`, "read as hexadecimal"},
		{"declared as text", header + rows(2, row), named + ",encoding=", "2: |a|7b2276223a317d", ""},
		{"text in the sample", header + rows(guessSample-1, row) + rows(1, "@,a,on") + rows(1, row), named, "101: |a|7b2276223a317d", ""},
		{"text after the sample", header + rows(guessSample, row) + "2e9,a,on", named, "101: |a|on", "read as hexadecimal"},
		{"numbers", header + rows(9, "@,a,1234"), named, "9: |a|1234", ""},
		{"stated length", "t,topic,payload,payloadlen\n" + rows(2, row+",14"), "", "2: |a|7b2276223a317d", ""},
		{"JSON", rows(2, record), "", "2: |a|7b2276223a317d", "add --fields hex=payload"},
		{"JSON, as advised", rows(2, record), "hex=payload", `2: |a|{"v":1}`, ""},
	} {
		r, got := readWith(c.log, c.fields)
		notes := fmt.Sprint(r.Notes())
		if got != c.want || !strings.Contains(notes, c.note) || strings.Contains(notes, "hexadecimal") != (c.note != "") {
			t.Errorf("%s: got %s and %s, want %s and %q", c.name, got, notes, c.want, c.note)
		}
	}
}

func TestHeaderInCodePage(t *testing.T) {
	const log = "\xca\xb1\xbc\xe4,\xce\xc2\xb6\xc8\n0.5,21\n1.5,22\n"
	for fields, want := range map[string]string{"": "not UTF-8", "time=时间": "not UTF-8", "time=1": "2: |data|1.5,22"} {
		if _, got := readWith(log, fields); !strings.Contains(got, want) {
			t.Errorf("with %q: got %s, want %s", fields, got, want)
		}
	}
}

// Nothing tells a table of readings from one of orders, so both are read, and neither shows topics.
func TestAnyTableIsRead(t *testing.T) {
	for log, showsTopics := range map[string]bool{
		"t,id,value1,value2\n" + rows(2, "@,A1,21.25,48.50"):        false,
		"Zeit;Ort;Au\xdfen (\xb0C)\n" + rows(2, "@;Hof;21,25"):      false,
		"time,设备,温度\n" + rows(2, "@,甲,21.25"):                       false,
		"date,customer,amount\n" + rows(2, "@,c1,13"):               false,
		rows(2, `{"time":@,"msg":"reading","content":{"level":3}}`): false,
		rows(2, "@ status installed libc6:amd64 2.36"):              false,
		rows(2, "@ hall/door was opened"):                           true,
		rows(2, `{"time":@,"topic":"door","payload":"open"}`):       true,
	} {
		r, got := readWith(log, "")
		if !strings.HasPrefix(got, "2: ") || r.Doubts() != nil || r.ShowsTopics() != showsTopics {
			t.Errorf("%s: got %s, %q and topics: %v, want two messages, no doubt and topics: %v",
				log, got, r.Doubts(), r.ShowsTopics(), showsTopics)
		}
	}
}
