//go:build unix

package ci

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestFuzzReportsWhatItTried(t *testing.T) {
	const (
		// The second function is text in a string, and no fuzz target.
		source = "package m\n\nfunc FuzzParse(f *testing.F) {}\n\nconst text = `\nfunc FuzzQuoted() {}\n`\n"
		// fakeGo stands in for the go command. Its test prints $OUTPUT, and exits with $STATUS. For 130 executions, it prints $COUNTED.
		fakeGo = `#!/bin/sh
case $* in
test*' -fuzztime 130x '*) printf %s "$COUNTED" ;;
test*) printf %s "$OUTPUT"; exit "$STATUS" ;;
esac
`

		seeds     = "fuzz: elapsed: 3s, gathering baseline coverage: 9/30 completed\n"
		allSeeds  = "fuzz: elapsed: 3s, gathering baseline coverage: 30/30 completed, now fuzzing with 1 workers\n"
		fuzzed    = allSeeds + "fuzz: elapsed: 3s, execs: 48 (16/sec), new interesting: 0 (total: 30)\n"
		deadline  = "    context deadline exceeded\n"
		finding   = "    Failing input written to testdata/fuzz/FuzzParse/1\n"
		notFuzzed = ". FuzzParse: NOT FUZZED, because no new input was tried in "

		afterCount = ". FuzzParse: 130 executions, nothing found\n"
	)
	after := func(executions string) string {
		return allSeeds + "fuzz: elapsed: 3s, execs: " + executions + " (10/sec)\n"
	}
	script, err := filepath.Abs("fuzz.sh")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write(t, dir, "m_test.go", source)
	goCommand := filepath.Join(dir, "go")
	if err := os.WriteFile(goCommand, []byte(fakeGo), 0o700); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		name, limit, output, status string
		counted                     string // counted is the output for a count of the 30 known inputs and 100 new ones.
		want                        string
		wantFailure                 bool
	}{
		{"new inputs", "3s", fuzzed, "0", "", ". FuzzParse: 48 executions, nothing found\n", false},
		{"one new input", "3s", after("31"), "0", "", ". FuzzParse: 31 executions, nothing found\n", false},
		{"time for some seeds", "3s", seeds, "0", after("130"), afterCount, false},
		{"time for every seed", "3s", after("30"), "0", after("130"), afterCount, false},
		{"deadline in a seed", "3s", seeds + deadline, "1", after("130"), afterCount, false},
		{"nothing new in a count either", "3s", seeds, "0", seeds, notFuzzed + "130x\n", true},
		{"count of only the seeds", "30x", after("30"), "0", after("130"), notFuzzed + "30x\n", true},
		{"skipped", "3s", "--- SKIP: FuzzParse\n", "0", "", notFuzzed + "100x\n", true},
		{"deadline in a new input", "3s", fuzzed + deadline, "1", "", ". FuzzParse: 48 executions, nothing found when the time ended in the middle of an input\n", false},
		{"finding", "3s", deadline + finding, "1", "", ". FuzzParse FAILED\n" + deadline + finding, true},
	} {
		cmd := exec.Command("env", "GO="+goCommand, "FUZZTIME="+c.limit, "OUTPUT="+c.output, "STATUS="+c.status, "COUNTED="+c.counted, script)
		cmd.Dir = dir
		out, err := cmd.Output()
		if string(out) != c.want {
			t.Errorf("%s: the script printed %q, want %q", c.name, out, c.want)
		}
		if (err != nil) != c.wantFailure {
			t.Errorf("%s: the script ended with %v, want a failure: %t", c.name, err, c.wantFailure)
		}
	}
}
