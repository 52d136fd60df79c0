package enrol

import (
	"encoding/json"
	"regexp"
	"testing"

	"sheaf/engine/fleet/enrol"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestJoinPromisesOnlyWhatTheHubConfirms(t *testing.T) {
	for _, test := range []struct {
		use    string
		hasTLS bool
		want   string
	}{
		{"strict", true, "only if that device has presented it"},
		{"strict", false, "needs join --tls.*--site plant strict_identities=false"},
		{"site", true, "every client.*guest.*run on the hub.*--site plant strict_identities=true"},
		{"site", false, "^$"},
		{"shared", true, "of its own.*every client"},
		{"", true, "every client.*strict_identities=true"},
		{"of a later release", true, "every client"},
	} {
		var g enrol.Grant
		clitest.Must(t, json.Unmarshal([]byte(`{"name":"plant","identity_use":"`+test.use+`"}`), &g))
		if got := identityNote(&g, test.hasTLS, advice.Shell{}); !regexp.MustCompile("(?s)" + test.want).MatchString(got) {
			t.Errorf("%+v: the note is %q, want a match for %q", test, got, test.want)
		}
	}
}
