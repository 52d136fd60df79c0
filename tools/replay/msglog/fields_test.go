package msglog

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// rows repeats a line, in which @ stands for a time.
func rows(n int, line string) string {
	var log strings.Builder
	for i := range n {
		log.WriteString(strings.ReplaceAll(line, "@", fmt.Sprintf("%d.5", 1767600000+i)) + "\n")
	}
	return log.String()
}

// readWith reads a log with the given --fields. It returns the last message or the error.
func readWith(log, list string) (*Reader, string) {
	r := NewReader(strings.NewReader(log), 0)
	fields, err := ParseFields(list)
	if err != nil {
		return r, err.Error()
	}
	r.SetFields(fields)
	all, err := readAll(r)
	if err != nil || len(all) == 0 {
		return r, fmt.Sprint(err)
	}
	m := all[len(all)-1]
	return r, fmt.Sprintf("%d: %s|%s|%s", len(all), m.Client, m.Topic, m.Payload)
}

var namedFields = []struct{ log, fields, want string }{
	{`{"at":1e9,"to":"a","raw":"x","topic":"b","hex":"79","payloadlen":9}`, "time=at,topic=to,payload=raw", "1: |a|x"},
	{"Export\nAt;Sent To;Raw;Who\n1e9;a;78;p", " Time = at, topic='sent to',hex=raw,client=who,", "1: p|a|x"},
	{`{"data":[{"t":1e9,"gr\u00f6\u00dfe":"x","to":"a"}]}`, "topic=to,payload=größe", "1: |a|x"},
	{`{"t":1e9,"messages":[1]}`, "payload=messages", "1: |data|[1]"},
	{`{"t":1e9,"topic":"a","b64":"eQ==","hex":"78"}`, "payload=hex", "1: |a|x"},
	{`{"t":1e9,"topic":"a","payload":"x","retain":1,"dev":"p"}`, "retain=,client=", "1: |a|x"},
	{`{"t":1e9,"topic":"a","v":1}`, "payload=", `1: |a|{"t":1e9,"topic":"a","v":1}`},
	{"t,topic,v\n1e9,a,1", "payload=", "1: |a|1e9,a,1"},
	{"1767600000 door open", "topic=", "1: |data|door open"},
	{"1767600000 on a/b", "topic=3,payload=2", "1: |a/b|on"},

	{"Wann;Wer;Ziel;Was\n0,5;p;a;x\n1,5;q;b;y", "time=1,client=2,topic=3,payload=4", "2: q|b|y"},
	{"time,topic,temp,hum\n1e9,a,21,48", "payload=4", "1: |a|48"},
	{"at,to,raw\n1e9,a,x", "time=at,topic=2,payload=raw", "1: |a|x"},
	{"t,3,x,to\n1e9,x,y,a", "topic=to,payload=3", "1: |a|x"},
	{"0.5,0,a,x\n1.5,1,b,y", "time=1,qos=2,topic=3,payload=4", "2: |b|y"},
	{rows(2, `@,1,a/b,{"v":1,"w":2}`), "topic=3,payload=4", `2: |a/b|{"v":1,"w":2}`},
	{rows(2, "@,a/b,41,0,False"), "payload=3,topic=2", "2: |a/b|41"},
	{rows(2, "@,a/b,41,0,False"), "topic=2", "2: |a/b|41,0,False"},
	{rows(2, "@,x,y"), "topic=,payload=3", "2: |data|y"},
	{"a/b,41,0,1700000000.5\na/c,42,0,1700000001.5", "topic=1,payload=2", "2: |a/c|42"},
	{"m/s,41,1700000000.5\nm/s,42,1700000001.5", "topic=", "2: |data|m/s,42,1700000001.5"},
	{"a/b,0.5,x\na/c,1.5,y", "topic=1,time=2,payload=3", "2: |a/c|y"},
	{"19/01/2026;08:00;a/b;x\n20/01/2026;07:00;a/c;y", "date=1,time=2,topic=3,payload=4", "2: |a/c|y"},
	{"19/01/2026;08:00;x;a/b\n20/01/2026;07:00;y;a/c", "topic=3,payload=2", "2: |a/c|y"},

	{`{"r":{"At":1e9,"ids":{"id":"p"},"to":"a","up":{"raw":"eA=="}}}`, "time=r.at,client=r.ids.id,topic=r.to,b64=r.up.raw", "1: p|a|x"},
	{`{"t":1e9,"topic":"a","m":{"v":{"x":1}}}`, "payload=m.v", `1: |a|{"x":1}`},
	{`{"t":1e9,"a.b":"x"}`, "payload=a.b", "1: |data|x"},
	{`{"n":2,"a":{"skip":[{}],"data":[{"t":1e9,"data":"x"},{"t":2e9,"data":"y"}]},"z":1}`, "records=a.data,payload=data", "2: |data|y"},
	{`{"r":{"t":1e9,"topic":"a","payload":"x"},"n":1}{"n":2}{"r":{"t":2e9,"topic":"b","payload":"y"}}`, "records=r", "2: |b|y"},
	{feedLine, "records=r", `--fields names "r" as the records, but the log has no objects there`},
	{`{"r":{"at":1e9,"up":{"at":1e9}}}`, "time=at", `--fields names "at" as the time, but the log has only "r"; name a nested field by its path, as in --fields time=r.at`},
	{"t,topic,payload\n1e9,a,x", "payload=4", `--fields names "4" as the payload, but the log has only "t", "topic", "payload"`},

	{`{"t":1e9,"to":"a"}`, "topic=too", `--fields names "too" as the topic, but the log has only "t", "to"`},
	{feedLine, "client=who", `--fields names "who" as the client, but...`},
	{"at,to\n1e9,a", "time=at,topic=too", `line 1: --fields names "too" as the topic, but the log has only "at", "to"`},
	{"1767600000 a/b 1", "topic=to", `line 1: --fields names "to" as the topic, but the fields of this log have no names`},
	{feedLine, "time", `"time": expected ROLE=NAME...`},
	{feedLine, "=t", `"=t": expected ROLE=NAME...`},
	{feedLine, "colour=t", `"colour=t": expected ROLE=NAME...`},
	{feedLine, "payload=a,hex=b", `"hex=b": the payload is named twice`},
	{feedLine, "topic=a,client=A", `"client=A": that field is the topic already`},
}

func TestNamedFields(t *testing.T) {
	for _, c := range namedFields {
		if _, got := readWith(c.log, c.fields); !matches(got, c.want) {
			t.Errorf("%s with %s:\n got %s\nwant %s", c.log, c.fields, got, c.want)
		}
	}
}

func TestAccount(t *testing.T) {
	for log, want := range map[string]string{
		`{"name":"run"}{"t":1,"topic":"a","data":"","retain":1}` + rows(2, `{"t":@,"received":1,"topic":"a","data":"x","rssi":3}`): `records: 2 used, 1 skipped, 1 left out as retained | fields: time from "t"; topic from "topic"; payload from "data"; ignored: "received", "rssi"`,

		"time,topic,hex,text,note,\n1e9,a,78,x,ok,": `records: 1 used, 0 skipped | fields: time from "time"; topic from "topic"; hex from "hex"; ignored: "text", "note"`,
		"time,level\n1e9,1":                         `records: 1 used, 0 skipped | fields: time from "time"; payload from the whole record with "time", "level"`,
		feedLine + "x":                              "records: 1 used, 0 skipped; the rest was not read | fields: ...",
	} {
		r, _ := readWith(log, "")
		if got := strings.Join(r.Account(), " | "); !matches(got, want) {
			t.Errorf("%s:\n got %s\nwant %s", log, got, want)
		}
	}
}

func TestAccountIsBounded(t *testing.T) {
	const maxListed, maxFields = 20, 1024
	account := func(ignored int) string {
		log := `{"t":1,"topic":"a","hex":""`
		for i := range ignored {
			log += fmt.Sprintf(`,"k%d":1`, i)
		}
		r, _ := readWith(log+`}{"t":2,"topic":"a","hex":"","qos":1}`, "")
		return r.Account()[1]
	}
	if at, past := account(maxListed), account(maxListed+1); at+", and more" != past {
		t.Errorf("got %s and %s", at, past)
	}
	if at, past := account(maxFields-4), account(maxFields-3); !strings.Contains(at, "qos") || strings.Contains(past, "qos") {
		t.Errorf("got %s and %s", at, past)
	}
}

func TestDoubts(t *testing.T) {
	// A message and an event have the same weight.
	const message, event = `{"t":@,"subject":"a","message":"x"}`, `{"t":@,"event":"boot"}`
	besidePayload := func(excess int) string {
		return rows(2, `{"t":@,"topic":"a","payload":"x","msg":"`+strings.Repeat("y", 1+excess)+`"}`)
	}
	twoKinds := rows(2, event) + rows(1, message) + rows(9, event)
	for _, c := range []struct{ name, log, doubt, fields, settled string }{
		{"two kinds", twoKinds, "11 of 12 records were skipped", "payload=", "12: "},
		{"one of two kinds", twoKinds, "11 of 12 records were skipped", "topic=subject", "1: "},
		{"more than a tenth", rows(4, message) + rows(1, event) + rows(4, message), "1 of 9 records", "topic=", "9: "},
		{"a tenth", rows(4, message) + rows(1, event) + rows(5, message), "", "", "9: "},
		{"header and trailer", rows(1, event) + `{"n":1}` + rows(1, message) + rows(1, event), "", "", "1: "},
		{"larger payload", rows(2, `{"t":@,"topic":"a","message":"x","data":"yy"}`), `"message" or in the larger field "data"`, "payload=data", "2: |a|yy"},
		{"copy of the payload", rows(2, `{"t":@,"topic":"a","message":"x","data":"x"}`), "", "", "2: |a|x"},
		{"a logger's sentence", besidePayload(100), "", "", "2: |a|x"},
		{"more than a sentence", besidePayload(101), `"payload" or in the larger field "msg"`, "payload=payload", "2: |a|x"},
		{"metadata", rows(2, `{"t":@,"host":"gw.example.com","contentType":"text/plain","Unit":"m/s","fw_version":"v1.2","payload":"x"}`), "", "", "2: |data|x"},
		{"topics of a broker", rows(2, `{"t":@,"broker_queue":"a/b","payload":"x"}`), `"broker_queue"`, "topic=broker_queue", "2: |a/b|x"},
		{"topics", "time,destination,payload\n" + rows(2, "@,a/b,1"), `ignored field "destination"`, "topic=destination", "2: |a/b|1"},
		{"subjects", rows(2, `{"t":@,"to":"a.b","hex":"78"}`), `ignored field "to"`, "topic=", "2: |data|x"},
		{"no topics", rows(2, `{"t":@,"rssi":-3.5,"ip":"192.0.2.1","seen":"Jan 5 09:00:00.5","hex":"78"}`), "", "", "2: |data|x"},
		{"measurements", "time,source,length,unit\n" + rows(2, "@,a,1,m/s"), "", "", "2: "},
		{"Wireshark", "No.,Time,Source,Destination,Protocol,Length,Info\n" + rows(2, "1,@,a,b,MQTT,9,Ping"), "list of packets", "topic=", "2: "},
		{"tcpdump", rows(2, "@ IP 192.0.2.1.5 > 192.0.2.2.1883: Flags [S]"), "list of packets", "topic=2", "2: "},
		{"program", rows(2, "@ INFO started"), "program's own log", "topic=2", "2: |INFO|started"},
		{"flat topics", rows(2, "@ door open"), "", "", "2: |door|open"},
		{"days without dates", "time,temp\n08:00,1\n16:00,2\n08:00,3\n17:00,4", "jump by 8h0m0s", "date=", "4: "},
		{"days without dates, newest first", "time,temp\n17:00,1\n08:00,2\n16:00,3\n08:00,4", "jump by 8h0m0s", "date=", "4: "},
		{"a spreadsheet's days", "dag,time\n46041,08:00\n46041,16:00\n46042,08:00", "date=NAME", "date=dag", "3: |data|46042"},
		{"end of summer time", "time,temp\n01:00,1\n03:00,2\n02:00,3\n04:00,4", "", "", "4: "},
		{"longer than summer time", "time,temp\n01:00,1\n03:00,2\n01:59,3\n04:00,4", "jump by 1h1m0s", "date=", "4: "},
		{"across midnight", "time,temp\n20:00,1\n02:00,2\n08:00,3", "", "", "3: "},
		{"envelope with a time", `{"time":1e9,"feeds":[` + rows(2, `{"at":@,"v":1},`) + `{"at":1767600002}]}`, `nested in "feeds"`, "records=feeds", "3: "},
		{"error in JSON", `{"timestamp":"2026-01-01T10:00:00Z","message":"Not Found"}`, "only one record", "topic=", "1: "},
		{"error in text", "404: Not Found", "only one record", "topic=2", "1: "},
		{"one message", rows(1, "@ a/b 1"), "", "", "1: "},
	} {
		r, _ := readWith(c.log, "")
		if got := fmt.Sprint(r.Doubts()); !strings.Contains(got, c.doubt) || strings.Contains(got, "--fields") != (c.doubt != "") {
			t.Errorf("%s: got %s, want %q", c.name, got, c.doubt)
		}
		if r, got := readWith(c.log, c.fields); !strings.HasPrefix(got, c.settled) || r.Doubts() != nil {
			t.Errorf("%s with %q: got %s and %q, want %s", c.name, c.fields, got, r.Doubts(), c.settled)
		}
	}
}

// A shell passes quotes around a flag and its value as one word, and keeps any punctuation after the value.
func TestAdviceWorksWhenPasted(t *testing.T) {
	const message, event = `{"t":@,"subject":"a","message":"x"}`, `{"t":@,"event":"boot"}`
	for _, c := range []struct {
		name, log string
		want      []string // want has each flag of the advice that has no placeholder.
	}{
		{"a column for each value", "timestamp,topic,temp,hum\n" + rows(2, "@,farm/n1,21.5,48"), []string{"payload="}},
		{"a field for each value", rows(2, `{"t":@,"topic":"a","temp":21}`), []string{"payload="}},
		{"empty topic", rows(2, `{"t":@,"topic":"","payload":"x"}`), []string{"topic="}},
		{"level before the topic", rows(2, `@ INFO farm/n1 {"temp": 21}`), []string{"topic="}},
		{"events", rows(3, message) + rows(2, event) + rows(3, message), []string{"payload="}},
		{"larger payload", rows(2, `{"t":@,"topic":"a","message":"x","data":"yy"}`), []string{"payload=data", "payload="}},
		{"one field with topics", rows(2, `{"t":@,"to":"a/b","hex":"78"}`), []string{"topic=to", "topic="}},
		{"two fields with topics", rows(2, `{"t":@,"to":"a/b","from":"c/d","hex":"78"}`), []string{"topic="}},
		{"envelope", `{"device":{"id":1},"export":{"values":[{"at":1767600000.5,"v":1},{"at":1767600001,"v":2}]}}`, []string{"records=export.values"}},
		{"HAR file", `{"log":{"version":"1.2","creator":{"name":"browser"},"entries":[{"time":12.5},{"time":8,"_webSocketMessages":[` +
			`{"type":"receive","time":1767600000.5,"opcode":1,"data":"x"},{"type":"send","time":1767600002.5,"opcode":1,"data":"y"}]}]}}`,
			[]string{"records=log.entries._webSocketMessages,payload=data"}},
		{"name that needs quotes", rows(2, `{"t":@,"sent to":"a/b","hex":"78"}`), []string{"topic="}},
	} {
		r, said := readWith(c.log, "")
		words := strings.Fields(said + " " + strings.Join(r.Doubts(), " "))
		var got []string
		for i, word := range words[:len(words)-1] {
			if word == "--fields" && !strings.Contains(words[i+1], "NAME") {
				got = append(got, words[i+1])
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q in %s, want %q", c.name, got, words, c.want)
		}
		for _, fields := range got {
			if r, last := readWith(c.log, fields); !strings.Contains(last, "|") || r.Doubts() != nil {
				t.Errorf("%s with %s: got %s and %q", c.name, fields, last, r.Doubts())
			}
		}
	}
}

func TestTimeOfOwnTracks(t *testing.T) {
	for line, want := range map[string]string{
		`{"tst":@,"t":"u","lat":1.5}`:       `time from "tst"`,
		`{"t":"u","tst":@,"lat":1.5}`:       `time from "tst"`,
		`{"tst":1e9,"t":@,"lat":1.5}`:       `time from "t"`,
		`{"t":"u","timestamp":@,"lat":1.5}`: `time from "timestamp"`,
	} {
		r, last := readWith(rows(2, line), "")
		if got := fmt.Sprint(last, r.Account()); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func FuzzFields(f *testing.F) {
	for _, c := range namedFields {
		f.Add(c.log, c.fields)
	}
	f.Fuzz(func(t *testing.T, log, fields string) {
		r, _ := readWith(log, fields)
		if shown := fmt.Sprint(r.Notes(), r.Account(), r.Doubts()); strings.ContainsAny(shown, "\x1b\r\n") {
			t.Errorf("control characters in %q", shown)
		}
	})
}
