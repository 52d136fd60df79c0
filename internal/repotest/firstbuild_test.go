package repotest

import (
	"slices"
	"strings"
	"testing"
)

// One import is enough to make a newcomer wait for a large library again.
func TestFirstBuildLeavesOutLargeLibraries(t *testing.T) {
	// The flag -test would rewrite entries of the build cache, which may belong to another user.
	const testTags = "-tags=bubble,short"
	tested := goList(t, testTags, "-f", `{{.ImportPath}} {{join .TestImports " "}} {{join .XTestImports " "}}`, "./...")
	slices.Sort(tested)

	for target, c := range map[string]struct{ packages, leftOut string }{
		"make demo": {"-tags=demo ./tools/demo", "github.com/prometheus/"},
		"make test": {testTags + " " + strings.Join(slices.Compact(tested), " "), "github.com/nats-io/nats-server/ github.com/redis/ github.com/alicebob/"},
	} {
		compiled := goList(t, strings.Fields("-deps "+c.packages)...)
		if i := slices.IndexFunc(compiled, func(pkg string) bool { return matches(pkg, c.leftOut) }); i >= 0 {
			t.Errorf("%s compiles %s, want its importer left out by the target's build tag", target, compiled[i])
		}
	}
}
