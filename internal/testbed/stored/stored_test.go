package stored

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sheaf/internal/testbed/released"
	_ "sheaf/internal/testbed/testenv"
)

func TestLastReleaseIsRecorded(t *testing.T) { recordedAt(t, released.Version) }

// A test that is deleted with its reader must not leave the files of that reader unopened.
func TestEachSubjectHasATest(t *testing.T) {
	repository, call := os.DirFS("../../.."), regexp.MustCompile(`stored\.Each\(t, "(.*?)"`)
	var patterns []string
	for depth := range 5 {
		files, _ := fs.Glob(repository, strings.Repeat("*/", depth+1)+"stored_test.go") // The pattern is valid.
		for _, file := range files {
			for _, m := range call.FindAllStringSubmatch(Read(t, "../../../"+file), -1) {
				patterns = append(patterns, "testdata/"+m[1])
			}
		}
	}

	for _, forms := range []string{"testdata/*/[0-9]*", "testdata/*/*/[0-9]*.*.*"} {
		dirs, _ := fs.Glob(testdata, forms)
		for _, dir := range dirs {
			isTested := slices.ContainsFunc(patterns, func(pattern string) bool {
				matches, _ := path.Match(pattern, path.Dir(dir))
				return matches
			})
			if !isTested {
				t.Errorf("no stored_test.go opens %s", dir)
			}
		}
	}
}

func TestLosses(t *testing.T) {
	const want = `{"a": {"b": [1, {"c": "x"}]}, "digest": 9003781580844195406, "none": null}`
	for _, tt := range []struct{ from, to, loss string }{
		{`"none": null`, `"added": 1`, ""},
		{`"c": "x"`, `"c": "y"`, ".a.b[1].c: got y, want the stored x"},
		{`"c": "x"`, `"renamed": "x"`, ".a.b[1].c: got <nil>, want the stored x"},
		{`[1, `, `[`, ".a.b: got [map[c:x]], want the stored [1 map[c:x]]"},
		{`406`, `407`, ".digest: got 9003781580844195407, want the stored 9003781580844195406"},
		{`null`, `[]`, ".none: got [], want the stored <nil>"},
	} {
		got := losses("", decode(t, want), decode(t, strings.Replace(want, tt.from, tt.to, 1)))
		Want(t, tt.from+" to "+tt.to, strings.Join(got, "\n"), tt.loss)
	}
}
