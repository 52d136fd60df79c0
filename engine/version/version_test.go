package version

import (
	"runtime"
	"runtime/debug"
	"testing"
)

func TestDescribe(t *testing.T) {
	const hash = "0123456789abcdef0123456789abcdef01234567"
	for _, c := range []struct{ stamped, revision, modified, want string }{
		{"", "", "", "unknown"},
		{"", "", "true", "unknown"},
		{"", hash, "false", "0123456789ab"},
		{"", hash, "true", "0123456789ab-dirty"},
		{"fedcba987654", hash, "true", "fedcba987654"},
	} {
		b := describe(c.stamped, []debug.BuildSetting{{Key: "vcs.revision", Value: c.revision}, {Key: "vcs.modified", Value: c.modified}, {Key: "-tags", Value: "slim"}})
		want := Number + ", commit " + c.want + ", " + runtime.Version() + ", " + runtime.GOOS + "/" + runtime.GOARCH + ", slim"
		if b.String() != want || b.Short() != Number+"+"+c.want {
			t.Errorf("%+v: %q and %q, want %q", c, b, b.Short(), want)
		}
	}
}
