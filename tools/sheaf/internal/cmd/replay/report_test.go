package replay

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/tools/replay"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// TestGoldenTable holds how a report looks. Its numbers come from a file, so that
// it does not change with the codec.
func TestGoldenTable(t *testing.T) {
	b, err := os.ReadFile(filepath.Join("testdata", "report.json"))
	if err != nil {
		t.Fatal(err)
	}
	p := replay.NewReport("")
	if err := json.Unmarshal(b, p); err != nil {
		t.Fatal(err)
	}
	p.Rows = []replay.Row{
		{Direction: replay.Down, Protocol: "mqtt", Name: "PUBLISH", Event: "plant/4/alarms", Messages: 60000, BytesIn: 11_000_000, BytesWire: 45_000},
		{Direction: replay.Down, Protocol: "mqtt", Name: "PUBLISH", Event: "plant/4/\x1b[31m\xff/" + strings.Repeat("long", 20) + "/end", Messages: 3, BytesIn: 3000, BytesWire: 900},
		{Direction: replay.Up, Protocol: "mqtt", Name: "PINGREQ", Messages: 20, BytesIn: 1080, BytesWire: 1300},
		{Direction: replay.Up, Protocol: "opaque", Messages: 70_000, BytesIn: 9_000_000, BytesWire: 8_000_000},
		{Direction: replay.Up, Protocol: "tls", Name: "application_data", Messages: 9000, BytesIn: 900_000, BytesWire: 890_000},
		{Direction: replay.Up, Protocol: "mqtt", Name: "PUBLISH", Event: "a", Messages: 1, BytesIn: 900, BytesWire: 200},
		{Direction: replay.Up, Protocol: "mqtt", Name: "PUBLISH", Event: "b", Messages: 2, BytesIn: 800, BytesWire: 201},
	}
	p.Protocols = map[string]*replay.ProtocolReport{
		"mqtt": {MessageCounts: replay.MessageCounts{BytesIn: 11_005_780}},
		"tls":  {MessageCounts: replay.MessageCounts{BytesIn: 900_000}, Encrypted: true},
	}
	p.Opaque, p.WithNames = 9_000_000, 11_005_780
	p.OddPorts = []replay.OddPort{{Proto: 6, Port: 8883, Bytes: 8_900_000}, {Proto: 17, Port: 5683, Bytes: 100_000}}
	p.Known = []string{"mqtt", "nats", "redis"}
	var out bytes.Buffer
	writeResult(&out, result{Report: p}, &options{events: 3, window: 5 * time.Millisecond, given: func(string) bool { return false }, gateway: new(config.Config)})
	clitest.Golden(t, "report.golden", out.String())
}

// TestTableOfCapture holds what the report on a capture says, whatever the codec
// makes of it: sizes on the link, their ratios and times are left out.
func TestTableOfCapture(t *testing.T) {
	got := sheaf(t, nil, "replay", "--compare", captured("fanout-20-qos1.pcap.gz"))
	if got.Code != cli.ExitOK || got.Stderr != "" {
		t.Fatalf("replay --compare gives %+v, want success without errors", got)
	}
	for _, want := range []string{
		`^testdata/fanout-20-qos1.pcap.gz: 3,480 packets in [\d.]+ s$`,
		`^  all 3,480 came out identical$`,
		`^The whole recording in packet mode \(default profile, window 5ms\):\n +packets `,
		`^The whole recording in each mode \(default profile, window 5ms\), and the verdict after init --metered:\n  mode `,
		`^  to the broker +1,780 +0 +\S+ kB +\d+ +\S+ k?B +\d+ +\S+ k?B +- +\S+ less$`,
		`^  both +3,480 +800 +294\.2 kB `,
		`^  acknowledgements  `,
		`^  transport overhead  `,
		`^  down +mqtt +PUBLISH +800 +\S+ kB `,
		`^  up +mqtt +PUBACK +800 `,
		`^  down +mqtt +PUBLISH +plant/4/alarms +800 `,
		`^  header compression +\S+ kB `,
		`^  flush reasons: `,
		`^  CPU time per packet: \S+ µs to merge, \S+ µs to rebuild$`,
	} {
		if !regexp.MustCompile("(?m)" + want).MatchString(strings.ReplaceAll(got.Stdout, "../", "")) {
			t.Errorf("no line %s in\n%s", want, got.Stdout)
		}
	}
}
