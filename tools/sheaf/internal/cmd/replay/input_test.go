package replay

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"sheaf/tools/sheaf/internal/clitest"
)

func TestMessageLogs(t *testing.T) {
	const feed = `{"t":0,"dev":"a","topic":"x/y","b64":"MQ=="}` + "\n" + `{"t":3,"dev":"b","topic":"x/y","b64":"Mg=="}` + "\n"
	const retained = `{"t":0,"topic":"x/z","retain":1,"payload":"3"}`
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, log, flags string
		code             int
		want             string
	}{
		{"feed", feed, "", 0, "packets were synthesised from a log of 2 messages, as MQTT from 2 clients"},
		{"compressed", string(encoder.EncodeAll([]byte(feed), nil)), "--json", 0, `"synthesised":{"messages":2,"clients":2}`},
		{"mosquitto", "\ufeff" + `{"tst":1,"topic":"x/y","payload":"1"}`, "--compare", 0, "compressing bridge"},
		{"verbose", "x/y 1\nx/y 2\n", "--rate 0.001", 0, "in 1000.0 s"},
		{"highest rate", "x/y 1\n", "--rate 10000", 0, "x/y"},
		{"capture with a rate", string(classic(101, datagram("one"))), "--rate 1", 0, "all 1 came out identical"},
		{"no rate", "x/y 1\n", "", 2, "line 1: no time: give the messages per second with --rate"},
		{"low rate", feed, "--rate 0.0009", 2, "expected 0.001 to 10000 messages per second"},
		{"high rate", feed, "--rate 10001", 2, "--rate 10001"},
		{"NaN", feed, "--rate NaN", 2, "--rate NaN"},
		{"bad line", feed + "{x\n", "", 2, "line 3: invalid JSON"},
		{"interrupted", feed + "{\n", "", 0, "note: the JSON is cut off"},
		{"no time column", "when,celsius\nnoon,21\n", "", 2, "has dates with times"},
		{"no time column, as advised", "when,celsius\nnoon,21\n", "--fields topic= --rate 1", 0, "a log of 1 message"},
		{"large zstd window", "\x28\xb5\x2f\xfd\x00\x90\x01\x00\x00", "", 2, `128 MiB; decompress the file first with "zstd -d --long=31"` + "\n"},
		{"no topic", "time,celsius\n1767600000,21\n", "", 0, "note: no topic was found"},
		{"metadata", `{"kind":"recording"}` + feed, "", 0, "a log of 2 messages"},
		{"retained", feed + retained, "", 0, "1 retained message left out"},
		{"retained in JSON", feed + retained, "--json", 0, `"messages":2,"clients":2,"retained":1}`},
		{"note", "time;topic;payload\n1767600000000;x/y;1\n", "", 0, "note: the times were read as milliseconds"},
		{"fields", "at,to,raw\n1e9,x/y,1\n", "--fields time=at --fields topic=to,payload=raw", 0, `time from "at"; topic from "to"; payload from "raw"`},
		{"bad fields", feed, "--fields ts", 2, `--fields "ts": expected ROLE=NAME`},
		{"absent field", feed, "--fields time=ts", 2, `--fields names "ts" as the time`},
		{"bad gaps", feed, "--gaps open", 2, `--gaps "open": expected keep or close`},
		{"prose", "Dear reader,\n", "", 2, "neither a pcap nor a pcapng capture"},
	} {
		got := sheaf(t, strings.NewReader(c.log), strings.Fields("replay - "+c.flags)...)
		if got.Code != c.code || !strings.Contains(got.Stdout+got.Stderr, c.want) {
			t.Errorf("%s: got %+v, want exit code %d and %q", c.name, got, c.code, c.want)
		}
	}
}

// The sites' names differ only in bytes that are not UTF-8, which MQTT does not allow in a name.
func TestCodePageKeepsTheMonth(t *testing.T) {
	table := func(sites ...string) string {
		log := "time;client;topic;qos;payload\r\n"
		for i := range 60 {
			log += fmt.Sprintf("%d;pump %s;plant/%[2]s/state;1;%d\r\n", 1790000000+5*i, sites[i%2], i)
		}
		return log
	}
	windows1251 := table("\xf2\xee\xea", "\xe3\xe0\xe7")
	clean := verdictOf(t, table("ток", "газ"), "--sites", "topic:2")
	legacy := verdictOf(t, windows1251, "--sites", "topic:2")
	if len(legacy.Sites) != 2 || legacy.Sites[0].Name == legacy.Sites[1].Name || legacy.Without != clean.Without {
		t.Errorf("got the sites %+v, want two names, and %d bytes without sheaf in all", legacy.Sites, clean.Without)
	}
	wantNear(t, "the month with sheaf", legacy.With, clean.With, 0.02)
	clitest.WantWords(t, replayText(t, windows1251), "A month with store and forward", "mqtt PUBLISH 60 ")
}

func TestVerdictOnATableStatesItsCondition(t *testing.T) {
	const condition = "Each row or record is one message."
	for header, isStated := range map[string]bool{"date,customer,amount": true, "date,topic,payload": false} {
		table := header + "\n"
		for i := range 20 {
			table += fmt.Sprintf("%d,c%d,%d\n", 1790000000+5*i, i%3, 13*i)
		}
		if got := fmt.Sprint(verdictOf(t, table).Assumptions); strings.Contains(got, condition) != isStated {
			t.Errorf("%s: got the assumptions %s, want %q among them: %v", header, got, condition, isStated)
		}
	}
}
