package doctor

import "testing"

func TestParseServer(t *testing.T) {
	for text, want := range map[string]Server{
		"broker:1883": {"broker", 1883}, "mqtt://10.2.0.10:65535/": {"10.2.0.10", 65535}, " [fd02::1]:1 ": {"fd02::1", 1},
		"broker": {}, ":1883": {}, "broker:0": {}, "broker:65536": {}, "fd02::1:1883": {},
	} {
		if got, err := ParseServer(text); got != want || (err != nil) != (want == Server{}) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}
