package repotest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The example of package engine must work in another module, which cannot import internal packages.
func TestExampleRunsInAnotherModule(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	checkout, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	example := read(t, "engine/example_test.go")
	program := strings.NewReplacer("package engine_test", "package main", "func Example()", "func main()").Replace(example)
	dir := t.TempDir()
	for name, text := range map[string]string{"main.go": program, "go.sum": read(t, "go.sum")} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	// The last step adds the requirements as "go mod tidy" would, but needs no modules that only tests use.
	var out []byte
	for _, args := range [][]string{
		{"mod", "init", "example.com/embedder"},
		{"mod", "edit", "-require=sheaf@v0.0.0", "-replace=sheaf=" + checkout},
		{"run", "-mod=mod", "."},
	} {
		var stderr strings.Builder
		cmd := exec.Command("go", args...)
		cmd.Dir, cmd.Stderr = dir, &stderr
		if out, err = cmd.Output(); err != nil {
			t.Fatalf("go %v: %v\n%s", args, err, &stderr)
		}
	}
	if len(out) == 0 || !strings.Contains(example, "// Output:\n\t// "+string(out)+"}") {
		t.Errorf("the program printed %q, which is not the example's output", out)
	}
}
