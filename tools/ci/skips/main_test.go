package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/fstest"

	_ "sheaf/internal/testbed/testenv"
)

const tests = `package m

import (
	"testing"
)

func TestFine(t *testing.T) { t.Log("unheard") }

func TestSkips(t *testing.T) {
	t.Log("before")
	for _, name := range []string{"a", "b"} {
		t.Run(name, func(t *testing.T) { t.Log("first"); t.Skip("no tree") })
	}
	t.Run("c", func(t *testing.T) { t.Skip("no house\nanywhere") })
	t.Run("d", func(t *testing.T) { t.SkipNow() })
}
`

const summary = `Skipped for 3 reasons:
  no tree (2 tests)
  for no reason given (1 test)
  no house anywhere (1 test)
`

func TestSummary(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", fstest.MapFS{"go.mod": {Data: []byte("module m\n")}, "m_test.go": {Data: []byte(tests)}}); err != nil {
		t.Fatal(err)
	}
	events, err := exec.Command("go", "test", "-json", "-vet=off").Output()
	if err != nil {
		t.Fatalf("running go test: %v: %s", err, events)
	}
	if err := os.WriteFile("events", events, 0o600); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := run(&out, "events"); err != nil || out.String() != summary {
		t.Errorf("the run ends with %v and prints\n%s\nwant\n%s", err, &out, summary)
	}
}
