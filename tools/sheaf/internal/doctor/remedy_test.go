package doctor

import (
	"fmt"
	"strings"
	"testing"

	"sheaf/internal/base/advice"
)

func TestOnlyLocalCommandsNameTheExaminedConfiguration(t *testing.T) {
	var out strings.Builder
	d := &doctor{out: &out, shell: advice.Shell{Config: "/srv/a b.toml"}}
	steps := fixf("run: %s\nand there: %s", command("reload"), onHub("reload")).then("join --refresh")
	d.printFix(len("fix: "), fixf("if so, %s", steps))
	want := "fix: if so, run: sudo sheaf reload -c '/srv/a b.toml'; and there: sudo sheaf reload\n     then run here: sudo sheaf join --refresh -c '/srv/a b.toml'\n"
	if out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}

func TestFindingsAreGroupedByKind(t *testing.T) {
	var out strings.Builder
	d := &doctor{out: &out}
	for i := range maxSimilar + 1 {
		name := fmt.Sprintf("site-%c", 'a'+i)
		d.warn(subjectPeer, fixf("run: %s", command("peer remove", name)), "%s is down", name)
	}
	d.warn(subjectPeer, plain("wait"), "%s is down", "another")
	d.reportOmitted()
	if got := out.String(); strings.Count(got, "peer remove") != maxSimilar || !strings.Contains(got, "fix: wait") || !strings.Contains(got, "and 1 more") {
		t.Errorf("want maxSimilar fixes with peer remove, one more counted, and the fix to wait, in:\n%s", got)
	}
}
