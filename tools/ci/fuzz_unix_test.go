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
		// fakeGo stands in for the go command. Its test prints $OUTPUT, and exits with $STATUS.
		fakeGo = "#!/bin/sh\n[ \"$1\" = test ] || exit 0\nprintf %s \"$OUTPUT\"\nexit \"$STATUS\"\n"

		seeds     = "fuzz: elapsed: 3s, gathering baseline coverage: 9/30 completed\n"
		allSeeds  = "fuzz: elapsed: 3s, gathering baseline coverage: 30/30 completed, now fuzzing with 1 workers\n"
		fuzzed    = allSeeds + "fuzz: elapsed: 3s, execs: 48 (16/sec), new interesting: 0 (total: 30)\n"
		deadline  = "    context deadline exceeded\n"
		finding   = "    Failing input written to testdata/fuzz/FuzzParse/1\n"
		notFuzzed = ". FuzzParse: NOT FUZZED, because no new input was tried in 3s\n"
	)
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
		name, output, status string
		want                 string
		wantFailure          bool
	}{
		{"new inputs", fuzzed, "0", ". FuzzParse: 48 executions, nothing found\n", false},
		{"only seeds", seeds, "0", notFuzzed, false},
		{"every seed", allSeeds + "fuzz: elapsed: 3s, execs: 30 (10/sec)\n", "0", notFuzzed, false},
		{"one new input", allSeeds + "fuzz: elapsed: 3s, execs: 31 (10/sec)\n", "0", ". FuzzParse: 31 executions, nothing found\n", false},
		{"deadline in a seed", seeds + deadline, "1", notFuzzed, false},
		{"deadline in a new input", fuzzed + deadline, "1", ". FuzzParse: 48 executions, nothing found when the time ended in the middle of an input\n", false},
		{"finding", deadline + finding, "1", ". FuzzParse FAILED\n" + deadline + finding, true},
	} {
		cmd := exec.Command("env", "GO="+goCommand, "FUZZTIME=3s", "OUTPUT="+c.output, "STATUS="+c.status, script)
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
