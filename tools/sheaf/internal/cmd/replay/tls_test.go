package replay

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"sheaf/pcap"
	"sheaf/pcap/pcaptest"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// secured are the recorded captures with secrets, and what they are to take.
var secured = []struct {
	name        string
	connections float64
	records     float64 // that are opened at least, both ways: all but some that end handshakes
	wire        float64 // of the bytes in, what the link takes at most with a window of 5 ms
}{
	{"mqtt-tls13-fanout-20", 20, 560, 0.32},
	{"mqtt-tls12-fanout-20-qos1", 20, 900, 0.093},
	{"mqtt-mtls13-telemetry-20-qos1", 20, 480, 0.59},
	{"nats-tls13-fanout-20", 20, 420, 0.39},
	{"mqtt-tls13-reconnect-5", 50, 333, 0.48},
	{"mqtt-tls13-keyupdate-6-qos1", 6, 658, 0.23},
	{"mqtt-tls13-large-3-lossy", 3, 57, 0.25},
}

func securedFile(name string) string { return captured(filepath.Join("recorded", name+".pcapng.gz")) }

// tlsOf returns what a report says of TLS in a direction.
func tlsOf(o object, direction string) object {
	return o["directions"].(object)[direction].(object)["tls"].(object)
}

// opened returns how many records were opened, both ways.
func opened(o object) float64 {
	return tlsOf(o, "up")["records"].(float64) + tlsOf(o, "down")["records"].(float64)
}

// TestTLS holds that captures with secrets are opened, come out identical whatever the
// window, and take what they are to take.
func TestTLS(t *testing.T) {
	captures := secured
	if testing.Short() {
		captures = secured[:2] // These have both versions of TLS.
	}
	for _, tt := range captures {
		for _, window := range []string{"0", "5ms", "1s"} {
			objects, got := replayJSON(t, "--carrier-overhead", "60", "--window", window, securedFile(tt.name))
			if got.Code != cli.ExitOK || got.Stderr != "" {
				t.Fatalf("%s, window %s: %+v", tt.name, window, got)
			}
			o := objects[0]
			exact(t, o)
			if n := tlsOf(o, "down")["connections"]; n != tt.connections || opened(o) < tt.records {
				t.Errorf("%s, window %s: %v connections and %v records opened, want %v and %v", tt.name, window, n, opened(o), tt.connections, tt.records)
			}
			share := o["bytes_wire"].(float64) / o["bytes_in"].(float64)
			t.Logf("%s, window %s: %v records opened, %.3f of the bytes", tt.name, window, opened(o), share)
			if window == "5ms" && share > tt.wire {
				t.Errorf("%s takes %.3f of its bytes, more than %.3f", tt.name, share, tt.wire)
			}
			for _, direction := range []string{"up", "down"} {
				for why, n := range tlsOf(o, direction)["carried"].(object) {
					want := 0.0
					if why == "no secrets" && direction == "up" && strings.Contains(tt.name, "tls12") {
						want = tt.connections // The client's Finished passes before the keys are verified.
					}
					if why != "short handshake" && n != want {
						t.Errorf("%s, window %s: %v records %s not opened: %s", tt.name, window, n, direction, why)
					}
				}
			}
			if s := o["secrets"].(object); s["met"] != tt.connections || s["bad_lines"] != 0.0 {
				t.Errorf("%s: secrets %v", tt.name, s)
			}
		}
	}
}

// split returns the packets of a capture with secrets as one without, and its secrets.
func split(t *testing.T, name string) (capture, keyLog []byte) {
	t.Helper()
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	in, err := pcap.NewReader(bufio.NewReader(f))
	if err != nil {
		t.Fatal(err)
	}
	in.KeyLog(func(lines []byte) { keyLog = append(keyLog, lines...) })
	var b bytes.Buffer
	out, err := pcap.NewWriter(&b)
	if err != nil {
		t.Fatal(err)
	}
	for {
		p, err := in.Next()
		if errors.Is(err, io.EOF) {
			return b.Bytes(), keyLog
		}
		if err == nil {
			err = out.Write(p.Time, p.Data)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Secrets from a key log are as good as those that a capture brings, also where they are in
// several files.
func TestKeyLogOption(t *testing.T) {
	skipIfShort(t)
	name := securedFile("mqtt-tls12-fanout-20-qos1")
	capture, keyLog := split(t, name)
	path := clitest.TempFile(t, "packets.pcap", capture)
	half := bytes.IndexByte(keyLog[len(keyLog)/2:], '\n') + len(keyLog)/2 + 1
	first, second := clitest.TempFile(t, "first", keyLog[:half]), clitest.TempFile(t, "second", keyLog[half:])
	brought, _ := replayJSON(t, name)
	given, _ := replayJSON(t, "--keylog", first, "--keylog", second, path)
	if a, b := brought[0]["bytes_wire"], given[0]["bytes_wire"]; a != b || opened(given[0]) != opened(brought[0]) {
		t.Errorf("%v bytes with secrets from the capture, %v with a key log", a, b)
	}
	some, _ := replayJSON(t, "--keylog", first, path)
	exact(t, some[0])
	if n := tlsOf(some[0], "down")["connections"].(float64); n < 5 || n > 15 {
		t.Errorf("%v connections opened with half of the secrets of 20", n)
	}
	none, _ := replayJSON(t, path)
	exact(t, none[0])
	carried := tlsOf(none[0], "down")["carried"].(object)["no secrets"]
	if _, there := none[0]["secrets"]; there || opened(none[0]) != 0 || carried.(float64) < 400 {
		t.Errorf("without secrets: %v, %v records opened, %v carried", none[0]["secrets"], opened(none[0]), carried)
	}
}

// What became of TLS is told, with the way to open it where there is one.
func TestTLSReport(t *testing.T) {
	skipIfShort(t)
	name := securedFile("mqtt-tls12-fanout-20-qos1")
	capture, keyLog := split(t, name)
	path := clitest.TempFile(t, "packets.pcap", capture)
	other := regexp.MustCompile(`(?m)^CLIENT_RANDOM [0-9a-f]{8}`).ReplaceAll(keyLog, []byte("CLIENT_RANDOM 00000000"))
	for _, tt := range []struct {
		args []string
		want []string
	}{
		{[]string{name}, []string{
			`\n  TLS +connections decrypted +records +bytes +not decrypted: no secrets\n  up +20 +4\d\d `,
			`\n  down +20 +\d\d\d `,
			`\n  down +mqtt +PUBLISH +400 `,
			`\n  down +tls +handshake `,
		}},
		{[]string{path}, []string{
			`\n  TLS +connections decrypted +records +bytes +not decrypted: no secrets\n`,
			`\n  down +0 +0 +0 B +4\d\d\n`,
			`\n  down +tls \(encrypted\) +application_data +4\d\d `,
			`\n  hint: \d+% of the traffic is encrypted \(tls\), .*\n.*\[\[tls\]\].*--keylog FILE.*docs/tls\.md`,
		}},
		{[]string{"--keylog", clitest.TempFile(t, "other", other), path}, []string{
			`\n  hint: there are session keys for 20 connections, but the capture has no matching`,
		}},
		{[]string{"--keylog", clitest.TempFile(t, "bad", append(bytes.Clone(keyLog), "CLIENT_RANDOM x y\nwhat\n"...)), path}, []string{
			`\n  down +20 +\d\d\d `, `\n  hint: 2 lines in the key logs could not be parsed\.\n`,
		}},
	} {
		got := sheaf(t, nil, append([]string{"replay"}, tt.args...)...)
		if got.Code != cli.ExitOK || got.Stderr != "" {
			t.Fatalf("replay %q gives %+v, want success without errors", tt.args, got)
		}
		for _, want := range tt.want {
			if !regexp.MustCompile(want).MatchString(got.Stdout) {
				t.Errorf("%q: no %s in\n%s", tt.args, want, got.Stdout)
			}
		}
	}
}

// A server may agree to a suite that nobody can open: its name is told, and all packets
// come out as they were.
func TestTLSSuiteIsNamed(t *testing.T) {
	capture, keyLog := split(t, securedFile("mqtt-tls12-fanout-20-qos1"))
	const agreed, claimed = "\xc0\x2b\x00", "\xc0\x23\x00" // ServerHello's suite, and no compression behind it
	lying := bytes.ReplaceAll(capture, []byte(agreed), []byte(claimed))
	got := sheaf(t, nil, "replay", "--keylog", clitest.TempFile(t, "keys", keyLog), clitest.TempFile(t, "packets.pcap", lying))
	for _, want := range []string{"\n  all 1,980 came out identical\n", "unsupported cipher suite TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256: 20 connections\n"} {
		if got.Code != cli.ExitOK || !strings.Contains(got.Stdout, want) {
			t.Errorf("no %q in\n%s", want, got.Stdout)
		}
	}
}

// However wrong secrets are, all packets come out as they were.
func TestWrongSecrets(t *testing.T) {
	skipIfShort(t)
	for _, tt := range secured {
		capture, keyLog := split(t, securedFile(tt.name))
		wrong := []byte(string(keyLog))
		rng := rand.New(rand.NewPCG(1, 2))
		for at := range wrong { // half of the lines get another digit in their secret
			if wrong[at] == '\n' && rng.IntN(2) == 0 {
				wrong[at-1-rng.IntN(32)] = "0123456789abcdef"[rng.IntN(16)]
			}
		}
		objects, got := replayJSON(t, "--keylog", clitest.TempFile(t, "keys", wrong), clitest.TempFile(t, "packets.pcap", capture))
		if got.Code != cli.ExitOK {
			t.Errorf("%s: replay with wrong secrets gives %+v, want success", tt.name, got)
		}
		exact(t, objects[0])
		if tlsOf(objects[0], "down")["carried"].(object)["secrets do not fit"] == 0.0 && tt.connections > 3 {
			t.Errorf("%s: the TLS counters are %v, want records whose secrets do not fit", tt.name, tlsOf(objects[0], "down"))
		}
	}
}

// No secret is in any output.
func TestSecretsAreNotRevealed(t *testing.T) {
	capture, keyLog := split(t, securedFile("mqtt-tls13-keyupdate-6-qos1"))
	path := clitest.TempFile(t, "keys", append(keyLog, "CLIENT_RANDOM zz\n"...))
	packets := clitest.TempFile(t, "packets.pcap", capture)
	for _, args := range [][]string{{"replay"}, {"replay", "--json"}} {
		got := sheaf(t, nil, append(args, "--keylog", path, packets)...)
		for line := range strings.Lines(string(keyLog)) {
			if f := strings.Fields(line); len(f) == 3 && strings.Contains(got.Stdout+got.Stderr, f[2]) {
				t.Fatalf("a secret is in the output of %q", args)
			}
		}
	}
}

// A key log that cannot be used is a mistake in the command line.
func TestKeyLogUnusable(t *testing.T) {
	skipIfShort(t)
	long := clitest.TempFile(t, "long", nil)
	if err := os.Truncate(long, maxKeyLog+1); err != nil {
		t.Fatal(err)
	}
	capture := captured("fanout-10-ipv6.pcap.gz")
	for _, tt := range []struct{ path, want string }{
		{captured("missing"), "--keylog: open ../../../../../testdata/missing: no such file or directory"},
		{t.TempDir(), "is a directory"},
		{long, "larger than the limit of 64 MiB"},
	} {
		got := sheaf(t, nil, "replay", "--keylog", tt.path, capture)
		if got.Code != cli.ExitUnusable || !strings.Contains(got.Stderr, tt.want) || got.Stdout != "" {
			t.Errorf("replay --keylog %s gives %+v, want ExitUnusable and only the error %q", tt.path, got, tt.want)
		}
	}
	if err := os.Truncate(long, maxKeyLog); err != nil {
		t.Fatal(err)
	}
	if got := sheaf(t, nil, "replay", "--keylog", long, capture); got.Code != cli.ExitOK {
		t.Errorf("at the limit: %+v", got)
	}
}

// TestSharedTLS holds what captures of other clients and brokers take: 1.15 of what sheaf
// needed for the same messages without TLS, and for each
// connection with its handshake what nobody can predict.
func TestSharedTLS(t *testing.T) {
	skipIfShort(t)
	pcaptest.Others(t)
	const full, certificates, tls12 = 2600, 3400, 800 // with a key share with ML-KEM; of clients; of TLS 1.2
	for _, tt := range []struct {
		name                   string
		connections, handshake float64
		plain                  float64 // bytes on the link without TLS
	}{
		{"mqtt-tls13-fanout-100-qos0", 100, full, 41_940},
		{"mqtt-tls12-fanout-100-qos1", 100, tls12, 40_737},
		{"mqtt-tls12cc-fanout-20-qos0", 20, tls12, 27_229},
		{"mqtt-tls13cc-fanout-20-qos0", 20, full, 27_009},
		{"mqtt-mtls13-telemetry-100-qos1", 100, certificates, 99_679},
		{"nats-tls13-fanout-50", 50, full, 33_214},
	} {
		t.Run(tt.name, func(t *testing.T) {
			objects, got := replayJSON(t, "--carrier-overhead", "60", pcaptest.Outside(t, "tls/"+tt.name+".pcapng.gz"))
			if got.Code != cli.ExitOK {
				t.Fatalf("replay of %s gives %+v, want success", tt.name, got)
			}
			o := objects[0]
			exact(t, o)
			wire, most := o["bytes_wire"].(float64), 1.15*tt.plain+tt.connections*tt.handshake
			t.Logf("%s: %.0f bytes of at most %.0f", tt.name, wire, most)
			if n := tlsOf(o, "down")["connections"]; wire > most || n != tt.connections {
				t.Errorf("%s: %.0f bytes, want at most %.0f; %v connections opened of %v", tt.name, wire, most, n, tt.connections)
			}
		})
	}
}

// TestEncryptedInReplay holds what a report says about TLS, for people and for
// programs.
func TestEncryptedInReplay(t *testing.T) {
	skipIfShort(t)
	got := sheaf(t, nil, "replay", captured("odd.pcap"))
	for _, want := range []string{
		`(?m)^  down +tls \(encrypted\) +application_data +6 `,
		`(?m)^  up +tls +handshake +1 `,
		`(?m)^  up +tls +alert +1 `,
		`\n  hint: \d+% of the traffic is encrypted \(tls\), .*\n.*\[\[tls\]\].*--keylog FILE.*docs/tls\.md`,
	} {
		if !regexp.MustCompile(want).MatchString(got.Stdout) {
			t.Errorf("%s is not in\n%s", want, got.Stdout)
		}
	}
	objects, _ := replayJSON(t, captured("odd.pcap"))
	protocols := objects[0]["protocols"].(object)
	if v := protocols["tls"].(object); v["encrypted"] != true || v["names"].(object)["application_data"].(object)["messages"] != 6.0 {
		t.Errorf("protocols.tls is %v", v)
	}
	if v, ok := protocols["mqtt"].(object)["encrypted"]; ok {
		t.Errorf("protocols.mqtt.encrypted is %v", v)
	}
	if got := sheaf(t, nil, "replay", captured("fanout-100.pcap.gz")); strings.Contains(got.Stdout, "encrypted") {
		t.Errorf("encrypted, where nothing is:\n%s", got.Stdout)
	}
}

// The models of split mode lag behind the input, but must not decrypt with keys that follow the packets.
func TestLateKeysChangeNoMode(t *testing.T) {
	capture, keys := split(t, securedFile("mqtt-tls13-keyupdate-6-qos1"))
	in, err := pcap.NewReader(bytes.NewReader(capture))
	clitest.Must(t, err)
	var late bytes.Buffer
	out, err := pcap.NewNgWriter(&late)
	clitest.Must(t, err)
	for p, err := in.Next(); err == nil; p, err = in.Next() {
		clitest.Must(t, out.Write(p.Time, p.Data))
	}
	clitest.Must(t, out.KeyLog(keys))
	clitest.Must(t, out.Flush())

	want, _ := replayJSONFrom(t, bytes.NewReader(capture), "-")
	got, _ := replayJSONFrom(t, &late, "-")
	if !reflect.DeepEqual(got[0]["split"], want[0]["split"]) {
		t.Errorf("got %v, want %v", got[0]["split"], want[0]["split"])
	}
}
