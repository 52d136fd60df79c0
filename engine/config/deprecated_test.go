package config

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"sheaf/tunnel"
)

func TestDeprecatedForms(t *testing.T) {
	current := `key = "key"
address = "10.99.0.1"
similarity = ["none"]
queue.bytes = 1
#top
metrics = ":0"
[[peer]]
name = "hub"
fingerprint = "` + tunnel.Fingerprint{1}.String() + `"
endpoint = "gw.example.net:4747"
allowed = "10.2.0.0/24"
[[forward]]
from = "tcp:127.0.0.1:0"
to = "10.2.0.10:1883"
[terminate]
prefixes = "10.1.0.0/24"
[terminate.map]
"10.1.0.1:1" = "127.0.0.1:1"
#map
`
	want, err := Parse([]byte(current))
	if err != nil || want.Warnings() != nil {
		t.Fatalf("parsing the current forms gives %v, %v, want no error and no warning", want, err)
	}
	for _, tt := range []struct{ current, deprecated, warning string }{
		{"[[peer]]", "[peer]", "line 7: [peer] is deprecated: write [[peer]]"},
		{"[[forward]]", "[forward]", "line 12: [forward] is deprecated"},
		{"[[peer]]", "[[PEER]]", `line 7: the spelling "PEER"`},
		{"endpoint", "Endpoint", `line 10: the spelling "Endpoint" is deprecated: write "endpoint"`},
		{"tcp:", "", `line 13: [[forward]] 1: from = "127.0.0.1:0" without a scheme`},
		{"#top", `stall = "0"`, "line 5: stall = 0"},
		{"#top", "window = {}", "line 5: window = {}"},
		{"bytes = 1\n#top", "bytes = 2\nqueue.Bytes = 1", "line 5: queue.bytes is written both"},
		{`metrics = ":0"`, `metrics = ":"`, "line 6: metrics"},
		{"127.0.0.1:0", "127.0.0.1:", "line 13: [[forward]] 1: from"},
		{"bytes = 1", "bytes = -1", "line 4: [queue]: bytes = -1"},
		{`"none"`, `"event", "none"`, "line 3: similarity"},
		{"#map", `"10.5.0.1:1" = "127.0.0.1:1"`, "line 19: [terminate]: map"},
	} {
		got, err := Parse([]byte(strings.Replace(current, tt.current, tt.deprecated, 1)))
		if err != nil {
			t.Errorf("parsing the deprecated form %s: %v", tt.deprecated, err)
			continue
		}
		if w := got.Warnings(); len(w) != 1 || !strings.HasPrefix(w[0], tt.warning) {
			t.Errorf("warnings %q, want %q", w, tt.warning)
		}
		got.warnings = nil
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", tt.deprecated, got, want)
		}
	}
}

// Mixed forms are refused, because the decoder could silently drop one of them.
func TestAmbiguousForms(t *testing.T) {
	for _, text := range []string{"[[peer]]\n[[Peer]]", "[peer]\n[[peer]]", "[[peer]]\n[peer]", "[peer]\n[peer]", "[queue]\n[Queue]"} {
		if _, err := decode([]byte(text), new(Config)); err == nil || !strings.HasPrefix(err.Error(), "line 2: ") {
			t.Errorf("decoding %q gives %v, want an error for line 2", text, err)
		}
	}
}

func TestWarningsAreBounded(t *testing.T) {
	for _, n := range []int{maxWarnings, maxWarnings + 1} {
		doc, err := decode(bytes.Repeat([]byte("[[peer]]\nName = 'a'\n"), n), new(Config))
		if err != nil || len(doc.warnings) != maxWarnings {
			t.Errorf("%d peers: %d warnings, %v", n, len(doc.warnings), err)
		}
	}
}
