package msglog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
)

// describe reads a log and returns its messages as "milliseconds since the first, topic, payload",
// followed by the notes and the error.
func describe(r *Reader) string {
	all, err := readAll(r)
	var parts []string
	for _, m := range all {
		parts = append(parts, fmt.Sprintf("%d %s %s", m.Time.Sub(all[0].Time).Milliseconds(), m.Topic, m.Payload))
	}
	parts = append(parts, r.Notes()...)
	if err != nil {
		parts = append(parts, "error: "+err.Error())
	}
	return strings.Join(parts, " | ")
}

// matches reports whether got has the same parts as want, in which "..." ends a prefix.
func matches(got, want string) bool {
	g, w := strings.Split(got, " | "), strings.Split(want, " | ")
	for i := range min(len(g), len(w)) {
		if prefix, cut := strings.CutSuffix(w[i], "..."); g[i] != w[i] && !(cut && strings.HasPrefix(g[i], prefix)) {
			return false
		}
	}
	return len(g) == len(w)
}

const (
	two         = `0 a/b {"v":1,"w":2} | 1500 a/c x y`
	asColumns   = two + " | the lines were read as ..."
	jsonA       = `{"time":1767600000,"topic":"a/b","payload":{"v":1,"w":2}}`
	jsonB       = `{"time":1767600001.5,"topic":"a/c","payload":"x y"}`
	skipped     = " | records that were not read as messages were skipped, the first in line "
	noTopic     = "no topic was found..."
	asBodies    = " | the lines were read as time and payload | " + noTopic
	wholeRecord = " | the whole record was read as the payload..."
	unmarked    = "error: line 1: this looks like UTF-16 without a byte-order mark..."
	// shapeSample is how many records the decoder examines to find the first message.
	shapeSample = 8
	cellA       = `"{""v"":1,""w"":2}"`
)

// wide encodes a text as UTF-16.
func wide(order binary.ByteOrder, text string) string {
	b, _ := binary.Append(nil, order, utf16.Encode([]rune(text)))
	return string(b)
}

var formats = []struct{ name, text, want string }{
	{"array", "[" + jsonA + "," + jsonB + "]", two},
	{"envelope", `{"n":2,"data":[` + jsonA + "," + jsonB + `],"more":false}`, two},
	{"appended files", jsonA + "\n\ufeff" + jsonB + "\nTimed out\n", two},
	{"indented payload", "{\n\"Timestamp\": 1e9,\n\"Topic\": \"a\",\n\"Message\": {\n \"v\": 1\n }\n}", `0 a {"v":1}`},
	{"array as payload", `{"t":1e9,"data":[{"v":1}],"topic":"a"}`, `0 a [{"v":1}]`},
	{"MQTTX", `[{"subscriptions":[{"topic":"#"}],"messages":[]},{"messages":[` +
		`{"createAt":"2026-01-05 09:00:00:100","out":false,"retain":true,"topic":"old","payload":""},` +
		`{"createAt":"2026-01-05 09:00:00:200","out":true,"retain":true,"topic":"a","payload":"1"}],"will":{"topic":"w"}}]`, "0 a 1"},
	{"mqttx sub", `{"t":1e9,"topic":"a","payload":"1","packet":{"retain":true,"qos":0}}{"t":1e9,"topic":"b","payload":{"type":"Buffer","data":[65]}}`, "0 b A"},
	{"nats dump", `{"time":1e9,"Subject":"a.b","Data":"eA=="}` + "\x00", `0 a.b x | "data" was read as base64...`},
	{"stated encoding", `{"t":1e9,"topic":"a","payload":"eA==","payload_encoding":"base64"}`, "0 a x"},
	{"quote in topic", `{"t":1e9,"qos":1,"topic":"a"b\","hex":"78"}`, `0 a"b\ x`},
	{"text and hex in one line", `{"t":1e9,"topic":"a","payload":"x"}{"t":1000000000.5,"topic":"b","hex":"79"}`, "0 a x | 500 b y"},
	{"%J", `{"tst":1e9,"topic":"a","payloadlen":5,"payload":1.5}` + "\n\n" + `{"tst":1000000000.5,"topic":"a","payloadlen":3,"payload":"x"}`,
		`0 a 1.5 | 500 a "x" | the recorder dropped payloads that were not JSON, and left blank lines for 1;... | the recorder reformatted...`},
	{"code page 850", `{"tst":1e9,"topic":"a","payloadlen":2,"payload":"├Â"}`, `0 a ├Â | some payloads are longer than "payloadlen" says...`},
	{"JSON in a code page", `{"t":1e9,"topic":"a/` + "\xf2\xee\xea" + `","payloadlen":8,"payload":"\"` + "\xe4" + `\ud834\udd1e\\n"}`,
		"0 a/òîê \"\xe4𝄞\\n | some topics or client names are not UTF-8..."},

	{"CSV", "time,topic,payload\r\n1767600000,a/b," + cellA + "\r\n,,\r\n1767600001.5,a/c,x y\r\n", two},
	{"unquoted JSON", "time,topic,payload\n1767600000,a/b,{\"v\":1,\"w\":2}\n1767600001.5,a/c,x y", two},
	{"German", "sep=;\nNachricht;Thema;Datum;Uhrzeit\n" + cellA + ";a/b;31.01.2026;23:59:59,0\nx y;a/c;01.02.2026;00:00:00,5", two},
	{"title", "My log\n\nMQTT Topic\tTime (ms)\tMessage Payload\tNote\na/b\t0\t" + cellA + "\na/c\t1500\tx y\tok", two + " | the lines above the header in line 3..."},
	{"UTF-16", wide(binary.LittleEndian, "\ufefft,topic,payload\r\n1e9,plant/ток,ток"), "0 plant/ток ток"},
	{"UTF-16, big-endian", wide(binary.BigEndian, "\ufeff"+`{"t":1e9,"topic":"plant/ток","payload":"ток"}`), "0 plant/ток ток"},
	{"UTF-16 without a mark", wide(binary.LittleEndian, "t,topic,hex\n1e9,a,78"), unmarked},
	{"UTF-16 without a mark, big-endian", wide(binary.BigEndian, jsonA), unmarked},
	{"UTF-16 without a mark, below a title", wide(binary.LittleEndian, "Журнал\r\nt,topic,hex\r\n1e9,a,78"), unmarked},
	{"Windows-1252", "t,topic,payload\n1e9,K\xf6ln,\"1\n2\"", "0 Köln 1\n2 | some topics or client names are not UTF-8..."},
	{"Windows-1251", "t,topic,payload\n1e9,a,\xf2\xee\xea", "0 a \xf2\xee\xea"},
	{"code page without a header", "1767600000;a/K\xf6ln;1", "0 a/Köln 1 | the lines were... | some topics..."},
	{"MQTTX CSV", "client_id,connection_name,topic,payload,qos,retain,direction,createAt,response_topic\n" +
		"c,n,old,1,0,true,received,2026-01-05 09:00:00:100,\nc,n,a,1,0,true,publish,2026-01-05 09:00:00:200,r", "0 a 1"},

	{"%I", "2026-01-05T09:00:00.0+0100 a/b {\"v\":1,\"w\":2}\n2026-01-05T09:00:01.5+0100 a/c x y", asColumns},
	{"ts", "Jan 05 09:00:00.0 a/b {\"v\":1,\"w\":2}\nJan 05 09:00:01.5 a/c x y", asColumns},
	{"brackets", "[2026-01-05 09:00:00] a/b {\"v\":1,\"w\":2}\n[2026-01-05 09:00:01,500] a/c x y", asColumns},
	{"no header", "1767600000,a/b," + cellA + "\n1767600001.5,a/c,x y", asColumns},
	{"time second", "a/b|1767600000|{\"v\":1,\"w\":2}\na/c|1767600001.5|x y", asColumns},
	{"time last", "a/b;{\"v\":1,\"w\":2};1767600000\na/c;x y;1767600001,5", asColumns},
	{"%x", "1767600000 a/b 7b2276223a312c2277223a327d\n1767600001.5 a/c 782079", asColumns + " | the payloads were read as hexadecimal..."},
	{"space in topic", `1767600000 a/Living Room {"v":1}`, `0 a/Living Room {"v":1} | the lines were... | words before...`},

	{"nats sub -t", "09:00:00 Subscribing on >\n[#1] @ Dec 31 23:59:59.000000 Received on \"a/b\" with reply \"r\"\n{\"v\":1,\"w\":2}\n\n\n" +
		"[#2] @ Jan  1 00:00:00.500000 Received on \"a/c\"\nx y\n\n\n", two},
	{"nats sub -d", "[#1] @ 500ms Received on \"a\"\nnil body\n\n\n[#2] @ 1m0.5s Received on \"b\"\nK: v\n\n1\n\n2\n\n\n", "0 a  | 60000 b K: v\n\n1\n\n2 | NATS headers..."},
	{"JetStream", "[#1] Received JetStream message: stream: S seq: 1 / pending: 0 / subject: a.b / time: 2026-01-05 09:00:00\n1\n\n", "0 a.b 1"},
	{"nats-sub", "2026/01/05 09:00:00 [#1] Received on [a.b]: '1'\n", "0 a.b 1"},

	{"newest first", "t,topic,payload\n1000000001,c,\n1e9,b,\n1e9,a,", "0 a  | 0 b  | 1000 c  | the messages were sorted by time | the times are whole seconds..."},
	{"stray time", "t,topic,payload\n1e9,a,\n1000086401,b,", "0 a  | 86401000 b  | more than a day passes before the message in line 3..."},

	{"only retained", `{"tst":1,"topic":"a","retain":1,"payload":""}`, "error: line 1: all messages from here on are retained..."},
	{"only payloads", `{"temp":21.5}`, "error: line 1: no time..."},
	{"metadata first", `{"kind":"recording","topic":"#","channel":3}` + "\n" + jsonA + jsonB, two + skipped + "1"},
	{"metadata with a time and a text", `{"t":1,"message":"started"}` + "\n" + jsonA + jsonB, two + skipped + "1"},
	{"metadata later", jsonA + "\n{\"seconds\":30}\n" + jsonB + `{"end":true}`, two + skipped + "2"},
	{"most metadata", strings.Repeat(`{"n":1}`, shapeSample-1) + jsonA + jsonB, two + skipped + "1"},
	{"too much metadata", strings.Repeat(`{"n":1}`, shapeSample) + jsonA, "error: line 1: no time..."},
	{"error after metadata", `{"n":1}` + "\n" + jsonB + "\n\n" + `{"t":1,"payload":""}`, "0 a/c x y" + skipped + `1 | error: line 4: "topic" is missing...`},
	{"JSON without a topic", `{"t":1e9,"data":"x"}{"t":1000000000.5,"payload":"y","rssi":3}`, "0 data x | 500 data y | " + noTopic},
	{"measurements", `{"name":"run"}{"t":1e9, "channel":2, "value":[1]}`, `0 data {"t":1e9,"channel":2,"value":[1]}` + skipped + "1 | " + noTopic + wholeRecord},
	{"two payloads without a topic", `{"t":1e9,"message":"a","data":[1]}`, `0 data {"t":1e9,"message":"a","data":[1]} | ` + noTopic + wholeRecord},
	{"two payload columns", "t,value,value\n1e9,1,2", "0 data 1e9,1,2 | " + noTopic + wholeRecord},
	{"time and body", "2025-01-05T09:00:00Z {\"v\":1}\n2025-01-05T09:00:01Z [2]", `0 data {"v":1} | 1000 data [2]` + asBodies},
	{"time and body with spaces", `[2025-01-05 09:00:00 UTC] - {"t": 1, "w": 2}`, `0 data {"t": 1, "w": 2}` + asBodies},
	{"time and quoted body", "1767600000;" + cellA, `0 data {"v":1,"w":2}` + asBodies},
	{"time and some other bodies", "1e9\t{}\n1000000001\toff\n1000000002\t{}\n1000000003\t{}\nend", "0 data {} | 1000 data off | 2000 data {} | 3000 data {}" + asBodies + " | error: line 5: expected a time and a payload..."},
	{"CSV without a topic", "time,hex\n1e9,78", "0 data x | " + noTopic},
	{"cut array", "[" + jsonB + ",\n", "0 a/c x y | the JSON lacks its closing bracket..."},
	{"cut envelope", `{"messages":[` + jsonB, "0 a/c x y | the JSON lacks its closing bracket..."},
	{"cut message", jsonB + "\n" + jsonA[:50], "0 a/c x y | the JSON is cut off, so its incomplete end from line 2..."},
	{"bracket missing in the middle", jsonB + "\n" + strings.TrimRight(jsonA, "}") + "\n" + jsonB, "0 a/c x y | error: line 2: invalid JSON..."},
	{"JSON with comments", "# time, topic, payload\n/* a\nb */ [ // c\n" + jsonA + ", // d\n#e\n" + jsonB + "]\n// end", two},
	{"line after comments", "/* a\nb */\n// c\n" + jsonB + "\nx", "0 a/c x y | error: line 5: expected a JSON object..."},
	{"open comment", jsonB + "\n/*\n" + jsonA, "0 a/c x y | error: line 2: a comment is not closed..."},
	{"JSON below a title", "My log\n[\n" + jsonA + "," + jsonB + "]", two + " | the text above line 2 was skipped"},
	{"JSON in Markdown", "```json\n" + jsonA + jsonB + "\n```", two},
	{"CSV with comments", "```csv\nt,topic,payload\n# restarted\n1e9,#a,1\n```", "0 #a 1"},
	{"lines with comments", "# time, place\n1767600000 a/b 1\n// end", "0 a/b 1 | the lines were..."},
	{"no known column", "when,celsius\nnoon,21\n", `error: line 1: this looks like CSV, but no column of "when,celsius" has dates with times...`},
	{"no topic below a title", "Pumps\nDate/Time;bar;rpm\n1e9;1;2\n1000000000.5;1;2", "0 data 1e9;1;2 | 500 data 1000000000.5;1;2 | the lines above... | " + noTopic + wholeRecord},
	{"slash in the header", "Date/Time,bar\n01/02/2026 10:00,1\n01/02/2026 10:01,1", "0 data 01/02/2026 10:00,1 | 60000 data ... | " + noTopic + wholeRecord + " | dates such as..."},
	{"dots in the header", "ip.src,mqtt.len\n10.0.0.1,3\n10.0.0.1,3", "error: line 1: this looks like CSV..."},
	{"no payload column", "time,topic\n1,a", `error: line 1: this looks like CSV, but its header "time,topic" has no payload column...`},
	{"unknown columns", "time,sensor,celsius\n1e9,a,2", "0 data 1e9,a,2 | " + noTopic + wholeRecord},
	{"extra cells", "payload,topic,t\n1,2,a,1e9", "error: line 2: the table has 3 columns, but this row has 4..."},
	{"open quote", "t,topic,payload\n1e9,a,\"x\n", "error: line 2: a quote is never closed..."},
	{"unnamed QoS", "1767600000 1 a/b x", `the lines were... | error: line 1: found the number "1" in place of the topic...`},
	{"no header", "a/b,41,0,False,1700000000.5,0.1\na/c,42,0,False,1700000001.5,1.0",
		"error: line 1: this looks like CSV without a header, with topics in column 1..."},
	{"no header, with JSON and dates", `a/b;"{""x"":1}";2026-01-05 09:00:00;0` + "\na/c;{};2026-01-05 09:00:01;0",
		"error: line 1: this looks like CSV without a header, with topics in column 1..."},
	{"no header and no topics", "hall,41,0,1700000000.5,7\nyard,42,0,1700000001.5,8",
		"0 data hall,41,... | 1000 data yard,42,... | the table has no header... | the time was recognised... | " + noTopic + wholeRecord},
	{"no header, with further columns", "1700000000,a/b,41,0,False", "0 a/b 41,0,False | the lines were... | several cells of each line were read as its payload..."},
	{"no header and no times", "a/b,41", "the lines were... | error: line 1: no time: give the messages per second with --rate, or add a header row..."},
	{"no times", "a/b 1", "error: line 1: no time: give the messages per second with --rate..."},
	{"nats without times", "[#1] Received on \"a\"\n1\n", "error: line 1: no time: give the messages per second with --rate, or record with nats sub --timestamp"},
	{"nats without payloads", "[#1] Received on \"a\"\n[#2] Received on \"a\"\n", "error: line 1: the message has no payload line..."},
	{"damaged heading", "[#1] @ 1s Received on \"a\"\n1\n\n[#2]\u00a0Received", "0 a 1 | error: line 4: expected a heading of nats sub..."},
	{"line protocol", "# DML\ncpu,host=a\\ b idle=1,n=2i 1767600000000000000\nmem s=\"x 1\" 1767600001500000000\nend",
		`0 data cpu,host=a\ b idle=1,n=2i 1767600000000000000 | 1500 data mem s="x 1" 1767600001500000000 | the lines were read as InfluxDB's... | ` +
			"the times were read as nano... | " + noTopic + " | error: line 4: expected a point..."},
	{"line protocol without times", "cpu,host=a idle=1", "the lines were read as InfluxDB's... | error: line 1: no time..."},
	{"line protocol as a payload", "1767600000 a/b cpu,host=a idle=1 1767600000", "0 a/b cpu,host=a idle=1 1767600000 | the lines were read as time..."},
	{"Wireshark's JSON", `[{"_index":"packets","_source":{"layers":{"frame":{"frame.time_epoch":"1767600000.5"}}}}]`, "error: line 1: this looks like a list of packets..."},
	{"xlsx", "PK\x03\x04\x14\x00xl/workbook.xml", "error: line 1: this looks like a spreadsheet..."},
	{"xls", "\xd0\xcf\x11\xe0\xa1\xb1", "error: line 1: this looks like a spreadsheet..."},
	{"XML", `<?xml version="1.0"?>`, "error: line 1: this looks like XML..."},
	{"YAML", "- id: a\n  messages:\n    - topic: a", "error: line 1: this looks like YAML..."},
	{"mqttx sub text", "topic: a/b, qos: 0\n21.5\n", "error: line 1: this looks like the default output of mqttx sub..."},
	{"debug output", "Client null sending CONNECT\n", "error: line 1: this looks like the output of mosquitto_sub -d..."},
	{"broker log", "1767600000: New connection from 192.0.2.1\n", "error: line 1: this looks like the broker's own log..."},
}

func TestFormats(t *testing.T) {
	for _, c := range formats {
		if got := describe(NewReader(strings.NewReader(c.text), 0)); !matches(got, c.want) || !IsLog([]byte(c.text)) {
			t.Errorf("%s: IsLog is %v\n got %s\nwant %s", c.name, IsLog([]byte(c.text)), got, c.want)
		}
	}
	for _, text := range []string{"Dear reader, this is\nnot a log.\n", "\x7fELF\x02\x01\x01\x00"} {
		if IsLog([]byte(text)) {
			t.Errorf("%q was taken for a log", text)
		}
	}
}

func TestTimes(t *testing.T) {
	for _, c := range []struct{ first, second, want string }{
		{"1767600000000", "1767600001500", "1500 | the times were read as milliseconds..."},
		{"1767600000000000", "1767600001500000", "1500 | the times were read as microseconds..."},
		{"1767600000000000000", "1767600001500000000", "1500 | the times were read as nanoseconds..."},
		{"1,767,600,000", "1.767.600.001,5", "1500"},
		{"0", "1,500", "1500 | the comma in times... | the times were read as seconds..."},
		{"46027.375", "46027,3750173611", "1500 | the times were read as a spreadsheet's days..."},
		{"46027", "86400", "40373000 | the times were read as seconds..."},
		{"2026-01-05T09:00:00Z", "2026-01-05 14:30:01.5 +05:30", "1500"},
		{"20260105T090000Z", "2026/1/5 9:00:01.5", "1500"},
		{"2026-01-05 09:00:00 +0100 CET", "Mon Jan 05 2026 03:00:01 GMT-0500 (Eastern Standard Time)", "1000"},
		{"Mon Jan  5 09:00:00 UTC 2026", "5-Jan-26 09:01", "60000"},
		{"1/31/2026 11:59:59 PM", "2/1/2026 12:00:00 AM", "1000"},
		{"31/01/2026 23:59", "01/02/2026 00:00", "60000"},
		{"01/02/2026 23:59", "02/02/2026 00:00", "60000 | dates such as 01/02/2026 were read with the day first..."},
		{"01/02/2026 23:59", "01/03/2026 00:00", "60000 | dates such as 01/02/2026 were read with the month first..."},
		{"23:59:59", "00:00:00.5", "1500 | the times have no date..."},
		{"59:59.0", "00:00.5", "1500 | times such as 30:14.2..."},

		{"13/01/2026 09:00", "01/13/2026 09:00", "error: line 3: the time has another form..."},
		{"1767600000", "1.7676E+12", `error: line 3: bad time "1.7676E+12": a spreadsheet has rounded it...`},
		{"1767600000", "2026-02-30 09:00", "error: line 3: bad time..."},
		{"1767600000", "2026-01-05", "error: line 3: bad time..."},
		{"1767600000", "-1", "error: line 3: bad time..."},
	} {
		got := describe(NewReader(strings.NewReader("time;topic;payload\n"+c.first+";a;1\n"+c.second+";a;1"), 0))
		got = strings.ReplaceAll(got, " a 1", "")
		if !matches(got, "0 | "+c.want) {
			t.Errorf("%s and %s: got %s, want %s", c.first, c.second, got, c.want)
		}
	}
}

func TestUnmarkedRetainedBurst(t *testing.T) {
	for _, n := range []int{leastBurst - 1, leastBurst} {
		var log strings.Builder
		for i := range n {
			fmt.Fprintf(&log, `{"t":1767600000.%03d,"topic":"a/%d","hex":""}`, i, i)
		}
		if got := describe(NewReader(strings.NewReader(log.String()), 0)); strings.Contains(got, "mosquitto_sub -R") != (n == leastBurst) {
			t.Errorf("%d topics: %s", n, got)
		}
	}
}

// A log that exceeds the memory is sorted within a window.
func TestSortWindow(t *testing.T) {
	const window = 4
	for _, c := range []struct{ times, want string }{
		{"3 2 1 0 5 4 7 6 9 8", "0 | 1000 | 2000 | 3000 | 4000 | 5000 | 6000 | 7000 | 8000 | 9000 | the messages were sorted by time"},
		{"2 3 4 5 1", "0 | 1000 | 1000 | 2000 | 3000 | the messages were sorted by time"},
		{"2 3 4 5 0.999", "0 | 1000 | the messages were sorted by time | error: line 6: the time goes back by 2.001s..."},
	} {
		r := NewReader(strings.NewReader("time_s,topic,payload\n"+strings.ReplaceAll(c.times+" ", " ", ",a,1\n")), 0)
		r.memory = window * (recordOverhead + len("a1"))
		if got := strings.ReplaceAll(describe(r), " a 1", ""); !matches(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.times, got, c.want)
		}
	}
}

// The files with JSON and those that end in .log, except nats-sub.log, were recorded with
// mosquitto_sub 2.0.11. The PowerShell, MQTTX, NATS and CSV files imitate those programs,
// and titled-open-array.json imitates an interrupted recorder.
func TestSampleFiles(t *testing.T) {
	const first = `temp {"temp":21.5,"site":"Köln","seq":1}`
	for _, c := range []struct {
		file               string
		rate               float64
		messages, retained uint64
		want               string
	}{
		{"retained-j.jsonl", 0, 30, 60, ""},
		{"mixed-J.jsonl", 0, 20, 0, "left blank lines for 5;"},
		{"hex-quote-in-topic.jsonl", 0, 25, 0, `a/q"uote 1`},
		{"time-topic-payload.log", 10, 20, 0, "0 plant/pump-1/" + first},
		{"time-topic-payload.log", 0, 20, 0, "whole seconds"},
		{"newest-first.jsonl", 0, 15, 0, `"seq":6} | 55 plant/pump-1/temp`},
		{"text-v.log", 10, 20, 0, "does not mark retained messages"},
		{"text-jpretty.jsonl", 0, 20, 0, first},
		{"titled-open-array.json", 0, 20, 0, "lacks its closing bracket"},
		{"sheet.csv", 0, 20, 0, first},
		{"nats-sub.log", 10, 20, 0, "0 plant.pump-1." + first + " | 100 "},
		{"mqttx-export.json", 0, 20, 0, first},
		{"ps-utf16-cp437-j.jsonl", 0, 20, 0, "PowerShell's > changes text"},
	} {
		text, err := os.ReadFile(filepath.Join("testdata", c.file))
		if err != nil {
			t.Fatal(err)
		}
		r := NewReader(bytes.NewReader(text), c.rate)
		got := describe(r)
		if n, _ := r.Counts(); n != c.messages || r.Retained() != c.retained || !strings.Contains(got, c.want) || strings.Contains(got, "error: ") || !IsLog(text) || r.Doubts() != nil {
			t.Errorf("%s: %d messages and %d retained ones: %s", c.file, n, r.Retained(), got)
		}
	}
}

func FuzzReader(f *testing.F) {
	for _, c := range logs {
		f.Add(c.text, c.rate > 0)
	}
	for _, c := range formats {
		f.Add(c.text, false)
	}
	for _, c := range timesByValue {
		log, _ := shifts(c.header, c.line)
		f.Add(log, false)
	}
	f.Fuzz(func(t *testing.T, text string, paced bool) {
		r := NewReader(strings.NewReader(text), map[bool]float64{true: 10}[paced])
		all, err := readAll(r)
		previous := time.Unix(0, 0)
		for _, m := range all {
			if m.Time.Before(previous) || m.Time.Unix() >= 1<<32 || m.Topic == "" || len(m.Topic) > maxTopic || m.QoS > 2 {
				t.Fatalf("got %+v after %v", m, previous)
			}
			previous = m.Time
		}
		if shown := fmt.Sprint(err, r.Notes(), r.Account(), r.Doubts()); strings.ContainsAny(shown, "\x1b\r\n") {
			t.Errorf("control characters in %q", shown)
		}
	})
}
