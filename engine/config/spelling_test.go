package config

import (
	"reflect"
	"strings"
	"testing"
)

func TestSpellingsGiveTheSameConfig(t *testing.T) {
	for typed, clean := range map[string]string{
		"\ufeffkey = 'Key'\r\n":                                 "key = 'Key'",
		"\xff\xfep\x00a\x00d\x00=\x008\x00":                     "pad = 8",
		"keepalive = '25 s'\nstall = '1min'":                    "keepalive = '25s'\nstall = '1m'",
		"budget = '500MB'\nprice = '4 eur/gb'":                  "budget = '500 MB/month'\nprice = '4 EUR/GB'",
		"billing_day = '15th'":                                  "billing_day = 15",
		"memory.peer = '128MiB' # Comment":                      "memory.peer = 134217728",
		"memory = {model = '0', history = '''\n1 MiB'''}":       "memory = {model = 0, history = 1048576}",
		"peer = [{memory = '1 kB', rate = {bytes = '2 kB/s'}}]": "peer = [{memory = 1000, rate = {bytes = 2000}}]",
		`forward = [{from = 'UNIX:C:\A"b'}]`:                    `forward = [{from = 'unix:C:\A"b'}]`,
		"terminate.map.a = 'VSOCK:/A:1'":                        "terminate.map.a = 'vsock:/A:1'",
	} {
		if got, want := mustDecode(t, typed), mustDecode(t, clean); !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, want %+v", typed, got, want)
		}
	}
}

func mustDecode(t *testing.T, text string) (c Config) {
	t.Helper()
	if _, err := decode([]byte(text), &c); err != nil {
		t.Fatalf("decoding %q: %v", text, err)
	}
	return c
}

func TestOnlyKeywordsIgnoreCase(t *testing.T) {
	const keywords = `log = 'Warn'
log_format = 'JSON'
carrier = ['QUIC', 'tls', 'Plain']
profile = 'Metered'
similarity = ['None']
compress = 'OFF'
isolate = ['Flows']
protocols = ['MQTT@1884']
metrics_detail = 'Summary'
control = 'Off'
state_file = 'OFF'
tun = {fallback = 'Route', routes = 'Connected'}
peer = [{reach = ['Gateway']}]
tls = [{client_auth = 'Optional'}]
vm.port = [{at = 'Stream:a'}]`
	if got, want := mustDecode(t, keywords), mustDecode(t, strings.ToLower(keywords)); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	c := mustDecode(t, "key = 'K'\ncontrol = 'C'\npeer = [{name = 'N'}]\nvm.port = [{at = 'Stream:P'}]")
	if got := c.Key + c.Control + c.Peers[0].Name + c.VM.Ports[0].At; got != "KCNstream:P" {
		t.Errorf("names and paths became %q", got)
	}
}

func TestMisspellingsAreExplained(t *testing.T) {
	rest := good(t)
	for line, want := range map[string]string{
		"log = “warn”":             "typographic quote",
		"log = \"warn”":            "typographic quote",
		"log\u00a0= 'warn'":        "no-break space",
		"log = 'warn'\u00a0":       "no-break space",
		"carrier = ['quic\u200b']": "invisible character",
		"metrics = '“:9474”'":      "typographic quote",
		"log = warn # “quiet”":     `strings in "quotes"`,
		"datagrams = True":         "in lower case",
		"price = '4 \x80/GB'":      "save the file as UTF-8",
		"price = '1,500 EUR/GB'":   "write 1500 or 1.5",
		"budget = '1,000 MB'":      "write 1000 or 1",
		"memory.peer = '128M'":     "ambiguous",
		"memory.peer = '23 MiB'":   "(24 MiB) or more",
		"memory.peer = 1.5":        `a size in quotes`,
		"keepalive = '1d'":         "not between 0 and 1h",
	} {
		_, err := Parse([]byte("\ufeffqueue.bytes = '''\n1 MB'''\n" + line + "\n" + rest))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "line 3") {
			t.Errorf("%q: got %v, want line 3 and %q", line, err, want)
		} else if strings.ContainsAny(err.Error(), "Ââ") {
			t.Errorf("%q: the error shows a part of a character: %v", line, err)
		}
	}
}

// A single point is a decimal point, whatever follows it.
func TestAmbiguousPointKeepsItsMeaning(t *testing.T) {
	for old, clear := range map[string]string{
		"budget = '1.024 GB'":                  "budget = '1024 MB'",
		"peer_budget = '1.000 GB/month'":       "peer_budget = '1 GB'",
		"price = '1.500 EUR/GB'":               "price = '1.5 EUR/GB'",
		"price = '4 EUR/1.000 MB'":             "price = '4 EUR/MB'",
		"memory.peer = '64.000 MB'":            "memory.peer = '64 MB'",
		"sites.split.window = '1.500 s'":       "sites.split.window = '1.500s'",
		"peer = [{rate.bytes = '1.250 MB/s'}]": "peer = [{rate.bytes = 1250000}]",
	} {
		var configs [2]Config
		for warnings, text := range []string{clear, old} {
			doc, err := decode([]byte("key = '1.500'\n"+text), &configs[warnings])
			if err != nil || len(doc.warnings) != warnings {
				t.Errorf("%s: got %v and %q, want %d warnings", text, err, doc.warnings, warnings)
			}
		}
		if !reflect.DeepEqual(configs[0], configs[1]) {
			t.Errorf("%s does not mean %s", old, clear)
		}
	}
}
