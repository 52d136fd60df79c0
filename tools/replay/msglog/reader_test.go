package msglog

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
)

func readAll(r *Reader) (all []Message, err error) {
	for {
		m, err := r.Next()
		if errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return all, err
		}
		all = append(all, m)
	}
}

const feedLine = `{"t":10,"topic":"a","b64":""}` + "\n"

// In logs, want is the last message as "milliseconds client topic QoS payload", or an error.
var logs = []struct {
	name, text string
	rate       float64
	want       string
}{
	{"feed", `{"t":0.25,"dev":"p","topic":"a/b","b64":"AP8="}`, 0, `250 p a/b 0 "\x00\xff"`},
	{"hex", `{"t":1.500000000,"topic":"a","hex":"00ff"}`, 0, `1500  a 0 "\x00\xff"`},
	{"mosquitto 1.6", `{"tst":7,"topic":"a","qos":1,"retain":0,"payloadlen":3,"mid":1,"payload":"é\n"}`, 0, `7000  a 1 "é\n"`},
	{"mosquitto 2.0.11", `{"tst":"1970-01-01T01:00:02.500000Z+0100","topic":"a","payloadlen":0,"payload":null}`, 0, `2500  a 0 ""`},
	{"offset", `{"tst":"1970-01-01T01:00:02.500000+0100","topic":"a","payload":"x"}`, 0, `2500  a 0 "x"`},
	{"embedded JSON", `{"tst":"1970-01-01 00:00:02","topic":"a","payloadlen":4,"payload":[1]}`, 0, `2000  a 0 "[1]"`},
	{"verbose", "{id}/a 1\r\n\r\nb x y \r\n", 4, `250  b 0 "x y "`},
	{"verbose, empty", "a (null)", 1, `0  a 0 ""`},
	{"byte order mark", "\ufeff" + feedLine, 0, `10000  a 0 ""`},
	{"UTF-16", "\xff\xfea\x00 \x00\xe9\x00", 1, `0  a 0 "é"`},
	{"rate replaces times", feedLine + feedLine, 2, `500  a 0 ""`},
	{"unsorted", feedLine + `{"t":7,"topic":"b","b64":""}`, 0, `10000  a 0 ""`},
	{"carriage returns", "a 1\rb 2\r", 1, `1000  b 0 "2"`},
	{"last second", `{"t":4294967295,"topic":"a","b64":""}`, 0, `4294967295000  a`},

	{"too late", `{"t":4294967296,"topic":"a","b64":""}`, 0, "line 1: bad time"},
	{"NaN", `{"t":"NaN","topic":"a","b64":""}`, 0, "line 1: bad time"},
	{"local date", `{"t":"01/02/2026","topic":"a","b64":""}`, 0, `line 1: bad time "01/02/2026"`},
	{"no time", "a 1", 0, "line 1: no time"},
	{"cut", "\n\n" + feedLine[:9], 0, "line 3: the JSON is cut off"},
	{"array of numbers", feedLine + "[1]", 0, "line 2: expected a JSON object"},
	{"no topic", feedLine + `{"t":1,"b64":""}`, 0, `line 2: "topic" is missing`},
	{"wrong type", `{"topic":1}`, 0, `line 1: "topic" cannot be 1`},
	{"QoS", `{"topic":"a","qos":3}`, 0, `line 1: "qos" is 3`},
	{"no payload", `{"t":1,"topic":"a"}`, 0, "line 1: bad payload: expected"},
	{"base64", `{"t":1,"topic":"a","b64":"!!"}`, 0, "line 1: bad payload: illegal base64"},
	{"cut at NUL", `{"tst":1,"topic":"a","payloadlen":3,"payload":"x"}`, 0, `line 1: bad payload: it has 1 bytes, but "payloadlen" is 3`},
	{"multi-line", "a {\n  \"b\": 1\n}", 1, "line 2: expected topic and payload"},
	{"mixed line endings", "a 1\rb 2\n", 1, "line 1: expected topic and payload"},
	{"title", "my log\n" + `{"v":1}`, 1, "line 1: this looks like JSON below other text"},
	{"JSON later", strings.Repeat("a 1\n", 6) + feedLine, 1, "line 7: found JSON"},
}

func TestReader(t *testing.T) {
	for _, c := range logs {
		all, err := readAll(NewReader(strings.NewReader(c.text), c.rate))
		got := fmt.Sprint(err)
		if err == nil {
			m := all[len(all)-1]
			got = fmt.Sprintf("%d %s %s %d %q", m.Time.UnixMilli(), m.Client, m.Topic, m.QoS, m.Payload)
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestReadErrorIsNotTheEnd(t *testing.T) {
	in := io.MultiReader(strings.NewReader("a 1\na 2"), iotest.ErrReader(io.ErrUnexpectedEOF))
	if all, err := readAll(NewReader(in, 1)); len(all) > 1 || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got %d messages and %v", len(all), err)
	}
}

func TestBounds(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	from := func(client string) string { return `{"topic":"a","b64":"","dev":"` + client + "\"}\n" }
	for _, c := range []struct {
		limit int
		log   func(n int) string
		want  string
	}{
		{maxRecord, func(n int) string { return "a " + strings.Repeat("x", n-2) + "\r\n" }, "line 1: longer than 16 MiB"},
		{maxRecord, func(n int) string { return "topic,payload\na,\"\n" + strings.Repeat("x", n-5) + `"` }, "line 2: longer than 16 MiB"},
		{maxRecord, func(n int) string { return `{"topic":"a","b64":"` + strings.Repeat("=", n-17) + `"}` }, "line 1: longer than 16 MiB"},
		{maxRecord, func(n int) string { return "[#1] Received on \"a\"\nx\n" + strings.Repeat("x", n-2) }, "line 1: longer than 16 MiB"},
		{7, func(n int) string { return strings.Repeat("[", n) + feedLine + strings.Repeat("]", n) }, "line 1: the messages are nested more than 7 deep"},
		{1024, func(n int) string { return "payload,topic\n1,a" + strings.Repeat(",", n-2) }, "line 2: more than 1024 columns"},
		{maxTopic, func(n int) string { return strings.Repeat("x", n) + " 1" }, "line 1: the topic has 65536 bytes"},
		{maxClientName, func(n int) string { return from(strings.Repeat("x", n)) }, "line 1: the client name has 257 bytes"},
	} {
		if _, err := readAll(NewReader(strings.NewReader(c.log(c.limit)), 1)); err != nil {
			t.Errorf("at the limit: %v", err)
		}
		if _, err := readAll(NewReader(strings.NewReader(c.log(c.limit+1)), 1)); !strings.HasPrefix(fmt.Sprint(err), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}

func TestClientLimit(t *testing.T) {
	r := NewReader(strings.NewReader("client,topic,payload\na,t,1\na,t,2\nb,t,3"), 1)
	r.clients = make(map[string]bool, maxClients)
	for i := range maxClients - 1 { // To read these from a log would take many times as long.
		r.clients[strconv.Itoa(i)] = true
	}
	const want = "line 4: more than 1048576 clients"
	if all, err := readAll(r); len(all) != 2 || fmt.Sprint(err) != want {
		t.Errorf("got %d messages and %v, want 2 and %s", len(all), err, want)
	}
}

func TestWideTableNamesItsColumns(t *testing.T) {
	for _, separator := range []string{",", ";", "\t"} {
		table := func(columns int) string {
			row := func(cells ...string) string {
				return strings.Join(cells, separator) + strings.Repeat(separator+"x", columns-len(cells)) + "\n"
			}
			return row("time", "topic", "payload") + row("1790000000", "a/b", "1")
		}
		if _, err := readAll(NewReader(strings.NewReader(table(1024)), 0)); err != nil {
			t.Errorf("1,024 columns with %q: got %v, want no error", separator, err)
		}
		const want = "line 1: this looks like CSV with more than 1024 columns"
		if _, err := readAll(NewReader(strings.NewReader(table(1025)), 0)); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("1,025 columns with %q: got %v, want %s", separator, err, want)
		}
	}
}
