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
		{"access log", rows(2, `{"time":@,"remote_addr":"192.0.2.1","method":"GET","status":200,"bytes":37}`), "nothing shows", "topic=", "2: |data|"},
		{"orders", "date,client,unit price\n" + rows(2, "@,c1,13"), "nothing shows", "topic=", "2: c1|data|"},
		{"orders with a named time", "date,customer,amount\n" + rows(2, "@,c1,13"), "nothing shows", "time=date", "2: |data|"},
		{"dpkg", rows(2, "@ status installed libc6:amd64 2.36"), "add --fields topic=2 to", "topic=2", "2: |status|"},
		{"a program's JSON", rows(2, `{"time":@,"level":"info","msg":"started"}`), "nothing shows", "topic=", "2: |data|"},
		{"half with sentences", rows(2, "@ door was opened") + rows(2, "@ temp 21.5 C"), "", "", "4: "},
		{"mostly sentences", rows(3, "@ door was opened") + rows(2, "@ temp 21.5 C"), "nothing shows", "topic=2", "5: "},
		{"sentences with topics", rows(2, "@ hall/door was opened"), "", "", "2: "},
		{"a column of sensors", "time,Sensor ID,x\n" + rows(2, "@,a,13"), "", "", "2: "},
		{"a column of measurements", "time,place,CO2 (avg)\n" + rows(2, "@,a,13"), "", "", "2: "},
		{"numbered inputs", "time,place,CH1,note\n" + rows(2, "@,a,13,ok"), "", "", "2: "},
		{"sentences after the sample", rows(50, "@ temp 21") + rows(51, "@ door was opened"), "", "", "101: "},
		{"sentences in the sample", rows(51, "@ door was opened") + rows(99, "@ temp 21"), "nothing shows", "topic=2", "150: "},
		{"only numbers", "time;a;b;c\n" + rows(2, "@;1,5;;ON"), "", "", "2: "},
		{"an array of numbers", rows(2, `{"time":@,"x":[1, 2]}`), "", "", "2: "},
		{"three numbers for a label", "time,a,b,c,d\n" + rows(2, "@,ok,1,2,3"), "", "", "2: "},
		{"two numbers for a label", "time,a,b,c\n" + rows(2, "@,ok,1,2"), "nothing shows", "topic=", "2: "},
		{"a fraction for a label", "time;датчик;уровень\n" + rows(2, "@;цех;-21,5"), "", "", "2: "},
		{"a fraction in JSON", rows(2, `{"ts":@,"id":"a","h":0.125}`), "", "", "2: "},
		{"an exponent", "time,a,b\n" + rows(2, "@,north,2.15E+01"), "", "", "2: "},
		{"a fraction for two labels", rows(2, `{"time":@,"from":"192.0.2.1","method":"GET","status":200,"took":0.013}`), "nothing shows", "topic=", "2: "},
		{"prices", "date,customer,amount\n" + rows(2, "@,c1,13.50"), "nothing shows", "topic=", "2: "},
		{"prices with a currency", "date,amount\n" + rows(2, "@,13.5 EUR"), "nothing shows", "topic=", "2: "},
		{"Spanish", "fecha,lugar,temperatura\n" + rows(2, "@,norte,21.25"), "", "", "2: "},
		{"a unit in a value", "time,a,b\n" + rows(2, "@,north,21 °C"), "", "", "2: "},
		{"a unit in a name", "Zeit;Ort;Vorlauf [°C]\n" + rows(2, "@;Keller;21"), "", "", "2: "},
		{"a column of units", "Zeit;Ort;Höhe;Einheit\n" + rows(2, "@;Keller;21;cm"), "", "", "2: "},
		{"a word that ends like a unit", "date,product,amount\n" + rows(2, "@,Electrolux,13"), "nothing shows", "topic=", "2: "},
		{"nested readings", rows(2, `{"ts":@,"id":"a","env":{"in": {"humidity" :40}}}`), "", "", "2: "},
		{"a nested request", rows(2, `{"ts":@,"request":{"method":"GET","uri":"/sensor"}}`), "nothing shows", "topic=", "2: "},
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
		`{"t":"u","timestamp":@,"lat":1.5}`: "--fields time=NAME",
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
