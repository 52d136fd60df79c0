package config

import (
	"errors"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

func prefixesOf(text string) Prefixes { return Prefixes{{Prefix: netip.MustParsePrefix(text)}} }

// unusualFile and unusualLiteral describe one gateway, in the spellings that need the most changes.
const unusualFile = `
key = "Key"
listen = ":4747"
control = "OFF"
carrier = ["QUIC", " tls"]
profile = "Metered"
window = "50ms"
quiet = "0s"
stall = "0s"
compress = 3
address = "10.99.0.2/32"
queue = { bytes = -1, time = "1s" }
forward = [{ from = "127.0.0.1:1884", to = "10.2.0.10:1883" }, { from = "UNIX:/run/A", to = "10.2.0.10:1883" }]
terminate = { prefixes = "10.3.0.1/32", map = { "10.3.0.1:1" = "VSOCK:vm:1", "10.4.0.1:1" = "127.0.0.1:1" } }
vm = { address = "10.5.0.1/24", dns = "192.0.2.53", port = [{ name = "vm", at = "Stream:/run/A", address = "10.5.0.2" }] }
`

func unusualLiteral() *Config {
	return &Config{
		Key: "Key", Listen: ":4747", Control: "OFF", Carrier: []string{"QUIC", " tls"}, Profile: "Metered",
		Window: Duration{Duration: 50 * time.Millisecond}, Quiet: Duration{Set: true}, Stall: Duration{Set: true},
		Compress: 3, Address: prefixesOf("10.99.0.2/32"), Queue: Queue{Bytes: -1, Time: Duration{Duration: time.Second}},
		Forward:   []Forward{{From: "127.0.0.1:1884", To: "10.2.0.10:1883"}, {From: "UNIX:/run/A", To: "10.2.0.10:1883"}},
		Terminate: &Terminate{Prefixes: prefixesOf("10.3.0.1/32"), Map: map[string]string{"10.3.0.1:1": "VSOCK:vm:1", "10.4.0.1:1": "127.0.0.1:1"}},
		VM: &VM{
			Address: prefixesOf("10.5.0.1/24"), DNS: Resolvers{netip.MustParseAddrPort("192.0.2.53:0")},
			Ports: []VMPort{{Name: "vm", At: "Stream:/run/A", Address: prefixesOf("10.5.0.2/32")}},
		},
	}
}

func TestLiteralMeansWhatTheFileMeans(t *testing.T) {
	want, err := Parse([]byte(unusualFile))
	if err != nil {
		t.Fatal(err)
	}
	literal := unusualLiteral()
	if err := literal.Validate(); err != nil {
		t.Error(err)
	}
	got := Normalize(literal)
	if !reflect.DeepEqual(literal, unusualLiteral()) {
		t.Errorf("the caller's Config changed to %+v", literal)
	}
	for _, c := range []*Config{got, want} {
		if again := Normalize(c); !reflect.DeepEqual(again, c) {
			t.Errorf("a standard Config changed from %+v to %+v", c, again)
		}
	}
	if len(got.warnings) != len(want.warnings) {
		t.Fatalf("got the warnings %q, want %q", got.warnings, want.warnings)
	}
	for i, warning := range want.warnings {
		if _, text, _ := strings.Cut(warning, ": "); got.warnings[i] != text {
			t.Errorf("got the warning %q, want %q", got.warnings[i], text)
		}
	}
	got.warnings = want.warnings
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestLiteralCompression(t *testing.T) {
	for from, want := range map[any]any{3: int64(3), uint8(3): int64(3), int64(3): int64(3), "Off": "off", nil: nil} {
		if got := Normalize(&Config{Compress: from}).Compress; got != want {
			t.Errorf("%#v became %#v, want %#v", from, got, want)
		}
	}
}

func TestInvalidLiteralNamesTheKey(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"key is missing":                          func(c *Config) { c.Key = "" },
		`[[forward]] 1: from = "1884": expected`:  func(c *Config) { c.Forward[0].From = "1884" },
		`window: "-1ns" is not between 0 and 1h`:  func(c *Config) { c.Window.Duration = -1 },
		`queue: time: "1h0m1s" is not between`:    func(c *Config) { c.Queue.Time.Duration += time.Hour },
		"address: entry 1: expected a prefix":     func(c *Config) { c.Address = Prefixes{{}} },
		`vm: dns: entry 1: "0.0.0.0:53" is not a`: func(c *Config) { c.VM.DNS[0] = netip.MustParseAddrPort("0.0.0.0:0") },
		"compress = 1.5: expected":                func(c *Config) { c.Compress = 1.5 },
	} {
		c := unusualLiteral()
		change(c)
		if err := c.Validate(); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
