package repotest

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A test that creates files would otherwise depend on the user's umask and TMPDIR.
func TestTestsWithFilesSetTheirEnvironment(t *testing.T) {
	const testenv = `_ "sheaf/internal/testbed/testenv"`
	createsFiles := regexp.MustCompile(`\b(t|b|f|tb)\.TempDir\(|os\.MkdirTemp\(|clitest\.(TempFile|NewPair)\(`)

	for pkg := range importGraph(t) {
		files, err := filepath.Glob(filepath.Join(pkg, "*_test.go"))
		if err != nil {
			t.Fatal(err)
		}
		var tests strings.Builder
		for _, file := range files {
			tests.WriteString(read(t, file))
		}

		if createsFiles.MatchString(tests.String()) && !strings.Contains(tests.String(), "\t"+testenv) {
			t.Errorf("a test file of %s must import %s", pkg, testenv)
		}
	}
}
