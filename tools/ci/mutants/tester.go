package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// A verdict is the result of testing a mutant.
type verdict struct {
	by    string // by names the failed test or the crash. It is empty if the tests passed.
	took  time.Duration
	fault error // fault is set if the list's entry could not be applied or compiled.
}

const (
	// timeoutFactor multiplies the tests' normal duration to give their timeout.
	// It allows for a machine that has become busier since.
	timeoutFactor = 5
	// minTimeout is the lower bound of that timeout.
	minTimeout = 20 * time.Second
	// memory limits the tests' address space in kB, so that a runaway allocation
	// cannot exhaust the machine. The core's tests need at most 2 GB.
	memory = 4 << 20
)

// A tester runs the tests of packages with mutants in them.
type tester struct {
	dir      string // dir holds temporary files.
	packages map[string]*suite
	least    time.Duration // least is minTimeout, except in this package's tests.
}

// A suite describes the tests of one package.
type suite struct {
	took time.Duration // took is the duration of a full run without a mutant.
	args []string      // args holds flags for the test binary.
}

func newTester() (*tester, error) {
	dir, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return nil, err
	}
	return &tester{dir: dir, packages: make(map[string]*suite), least: minTimeout}, nil
}

func (t *tester) close() { _ = os.RemoveAll(t.dir) }

// test puts a mutant into its package and runs the package's tests.
func (t *tester) test(m *mutant) (v verdict, err error) {
	pkg := filepath.Dir(m.file)
	s, err := t.suite(pkg)
	if err != nil {
		return v, err
	}
	source, err := os.ReadFile(m.file)
	if err == nil {
		source, err = m.apply(source)
	}
	if err != nil {
		v.fault = err
		return v, nil
	}
	overlay, err := writeOverlay(t.dir, map[string][]byte{m.file: source})
	if err != nil {
		return v, err
	}
	binary, err := t.build(pkg, "-overlay="+overlay)
	if _, ok := errors.AsType[*exec.ExitError](err); ok {
		v.fault = errors.New("it does not compile")
		return v, nil
	}
	if err != nil {
		return v, err
	}
	start := time.Now()
	limit := max(t.least, timeoutFactor*s.took)
	for _, short := range []string{"-test.short", "-test.short=false"} {
		if v.by, err = t.run(binary, pkg,
			append([]string{short, "-test.timeout=" + limit.String()}, s.args...)); v.by != "" || err != nil {
			break
		}
	}
	v.took = time.Since(start)
	return v, err
}

// suite returns a package's suite. The first call runs the tests without a
// mutant, and fails unless they pass.
func (t *tester) suite(pkg string) (*suite, error) {
	if s := t.packages[pkg]; s != nil {
		return s, nil
	}
	binary, err := t.build(pkg)
	if err != nil {
		return nil, err
	}
	s := &suite{}
	imports, err := exec.Command("go", "list", "-f", "{{.TestImports}}{{.XTestImports}}", "./"+pkg).Output()
	if err != nil {
		return nil, err
	}
	if bytes.Contains(imports, []byte("pgregory.net/rapid")) {
		// Use a fixed seed, write no failure files, and skip shrinking.
		s.args = []string{"-rapid.seed=1", "-rapid.nofailfile", "-rapid.shrinktime=1ms"}
	}
	start := time.Now()
	by, err := t.run(binary, pkg, s.args)
	if err != nil {
		return nil, err
	}
	if by != "" {
		return nil, fmt.Errorf("the tests of %s fail without a bug: %s", pkg, by)
	}
	s.took = time.Since(start)
	t.packages[pkg] = s
	return s, nil
}

// build builds the tests of a package. An *exec.ExitError says that it does not
// compile.
func (t *tester) build(pkg string, args ...string) (binary string, err error) {
	binary = filepath.Join(t.dir, "tests")
	if err := os.RemoveAll(binary); err != nil {
		return "", err
	}
	args = append(append([]string{"test", "-c", "-o", binary}, args...), "./"+pkg)
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("building the tests of %s: %w\n%s", pkg, err, out)
	}
	if _, err := os.Stat(binary); err != nil {
		return "", fmt.Errorf("%s has no tests", pkg)
	}
	return binary, nil
}

// run runs a test binary in the package's directory until the first failure. It
// returns the failed test or the crash, or "" if all tests pass.
func (t *tester) run(binary, pkg string, args []string) (by string, err error) {
	limited := append([]string{"-c", fmt.Sprintf(`ulimit -v %d && exec "$@"`, memory), "sh", binary, "-test.failfast"},
		args...)
	cmd := exec.Command("sh", limited...)
	cmd.Dir = pkg
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err == nil || !errors.As(err, &exit) {
		return "", err
	}
	return failure(string(out)), nil
}

var (
	failed  = regexp.MustCompile(`(?m)^ *--- FAIL: (\S+)`)
	timeout = regexp.MustCompile(`(?m)^panic: test timed out`)
	broken  = regexp.MustCompile(`(?m)^(?:panic|fatal error|runtime): .*`)
)

// failure extracts the cause of a failure from the tests' output.
func failure(out string) string {
	if timeout.MatchString(out) {
		return "it hangs"
	}
	if tests := failed.FindAllStringSubmatch(out, -1); tests != nil {
		return tests[len(tests)-1][1] // The last match is the innermost subtest.
	}
	if p := broken.FindString(out); p != "" {
		return p
	}
	return strings.TrimSpace(out[strings.LastIndexByte(strings.TrimSpace(out), '\n')+1:])
}
