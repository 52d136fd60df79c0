package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A usage is what a test takes or may take. A test that spins is ended by its CPU time, so that a busy machine
// does not make a mutant count as caught. The generous limit of elapsed time is for deadlocks.
type usage struct{ cpu, elapsed time.Duration }

// A survey tests the generated mutants of some packages against all tests of those packages.
type survey struct {
	dir      string // dir holds temporary files.
	variants []variant
	// reachedBy lists, for each variant, the tests that execute its code.
	reachedBy [][]*testCase
}

// A testCase is a top-level test in a binary that contains all variants.
type testCase struct {
	binary, pkg, name string
	cost              usage // cost is that of a run without a mutant.
}

// surveyOptions choose the variants, and say how many may survive.
type surveyOptions struct {
	only   *regexp.Regexp
	sample int // sample limits the number of variants, unless it is 0.
	seed   uint64
	// percent is the largest share of survivors that is no failure.
	percent float64
}

// runSurvey prints the variants that no test catches, and the counts for each package.
func runSurvey(patterns []string, o surveyOptions, out io.Writer) error {
	dir, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s := &survey{dir: dir}
	if err := s.prepare(patterns); err != nil {
		return err
	}
	tested := map[string]int{}
	survived := map[string]int{}
	chosen := s.choose(o)
	survivors := 0
	for _, i := range chosen {
		isCaught, err := s.test(i)
		if err != nil {
			return fmt.Errorf("%v: %w", s.variants[i], err)
		}
		pkg := path.Dir(s.variants[i].file)
		tested[pkg]++
		if isCaught {
			continue
		}
		survived[pkg]++
		survivors++
		word := "MISSED"
		if len(s.reachedBy[i]) == 0 {
			word = "NOT RUN"
		}
		fmt.Fprintf(out, "%-8s%v\n", word, s.variants[i])
	}
	for _, pkg := range slices.Sorted(maps.Keys(tested)) {
		fmt.Fprintf(out, "%s: %d of %d survive\n", pkg, survived[pkg], tested[pkg])
	}
	fmt.Fprintf(out, "%d mutants, %d tested, %d survive\n", len(s.variants), len(chosen), survivors)
	switch {
	case len(chosen) == 0:
		return errors.New("there is none to test")
	case float64(100*survivors) > o.percent*float64(len(chosen)):
		return fmt.Errorf("more than %v %% survive", o.percent)
	}
	return nil
}

// prepare generates the variants, builds the tests, and finds out which test reaches which variant.
func (s *survey) prepare(patterns []string) error {
	const format = `{{.Name}} {{slice .ImportPath (len .Module.Path)}} {{join .GoFiles " "}}`
	listed, err := exec.Command("go", append([]string{"list", "-f", format}, patterns...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("go list: %w\n%s", err, listed)
	}
	var packages []string
	sources := map[string][]byte{}
	for line := range strings.Lines(string(listed)) {
		words := strings.Fields(line)
		name := words[0]
		pkg := strings.TrimPrefix(words[1], "/")
		packages = append(packages, pkg)
		for _, file := range words[2:] {
			file = path.Join(pkg, file)
			source, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			if s.variants, sources[file], err = generate(s.variants, file, source); err != nil {
				return err
			}
		}
		sources[path.Join(pkg, "mutantswitch.go")] = fmt.Appendf(nil, switchSource, name, len(s.variants))
	}
	overlay, err := writeOverlay(s.dir, sources)
	if err != nil {
		return err
	}
	s.reachedBy = make([][]*testCase, len(s.variants))
	for i, pkg := range packages {
		if err := s.addTests(pkg, filepath.Join(s.dir, fmt.Sprint(i, ".test")), overlay); err != nil {
			return fmt.Errorf("%s: %w", pkg, err)
		}
	}
	return nil
}

// writeOverlay writes a file for go's -overlay flag that replaces or adds the given files, and returns its path.
func writeOverlay(dir string, sources map[string][]byte) (string, error) {
	replace := map[string]string{}
	for file, source := range sources {
		replaced, err := filepath.Abs(file)
		if err != nil {
			return "", err
		}
		replace[replaced] = filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		if err := os.WriteFile(replace[replaced], source, 0o644); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err != nil {
		return "", err
	}
	name := filepath.Join(dir, "overlay.json")
	return name, os.WriteFile(name, text, 0o644)
}

// addTests builds the tests of a package, and runs each without a mutant.
func (s *survey) addTests(pkg, binary, overlay string) error {
	if out, err := exec.Command("go", "test", "-c", "-vet=off", "-overlay="+overlay, "-o", binary, "./"+pkg).
		CombinedOutput(); err != nil {
		return fmt.Errorf("building the tests: %w\n%s", err, out)
	}
	names, err := exec.Command(binary, "-test.list=^(Test|Fuzz)").Output()
	if err != nil {
		return fmt.Errorf("listing the tests: %w", err)
	}
	log := filepath.Join(s.dir, "reached")
	for name := range strings.FieldsSeq(string(names)) {
		if err := os.WriteFile(log, nil, 0o644); err != nil {
			return err
		}
		test := &testCase{binary: binary, pkg: pkg, name: name}
		if test.cost, err = test.run("MUTANT_LOG="+log, usage{10 * time.Minute, time.Hour}); err != nil {
			return fmt.Errorf("%s fails without a bug: %w", name, err)
		}
		reached, err := os.ReadFile(log)
		if err != nil {
			return err
		}
		for word := range bytes.FieldsSeq(reached) {
			i, _ := strconv.Atoi(string(word)) // Only mutantIsOn writes the file.
			s.reachedBy[i] = append(s.reachedBy[i], test)
		}
	}
	return nil
}

// choose returns the indices of the variants to test, in order.
func (s *survey) choose(o surveyOptions) (chosen []int) {
	for _, i := range rand.New(rand.NewPCG(o.seed, 0)).Perm(len(s.variants)) {
		if o.only.MatchString(s.variants[i].String()) && (o.sample == 0 || len(chosen) < o.sample) {
			chosen = append(chosen, i)
		}
	}
	slices.Sort(chosen)
	return chosen
}

// test runs the tests that reach a variant, cheapest first, until one fails.
func (s *survey) test(i int) (isCaught bool, err error) {
	slices.SortStableFunc(s.reachedBy[i], func(a, b *testCase) int { return cmp.Compare(a.cost.cpu, b.cost.cpu) })
	for _, test := range s.reachedBy[i] {
		limit := usage{time.Second + timeoutFactor*test.cost.cpu, time.Minute + timeoutFactor*test.cost.elapsed}
		_, err := test.run(fmt.Sprint("MUTANT=", i), limit)
		if _, failed := errors.AsType[*exec.ExitError](err); failed {
			return true, nil
		} else if err != nil {
			return false, err
		}
	}
	return false, nil
}

// run runs the test with a variable in its environment, and returns what it took.
func (c *testCase) run(variable string, limit usage) (usage, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit.elapsed)
	defer cancel()
	limited := fmt.Sprintf(`ulimit -v %d && ulimit -t %.0f && exec "$@"`, memory, limit.cpu.Seconds())
	cmd := exec.CommandContext(ctx, "sh", "-c", limited, "sh", c.binary,
		"-test.short", "-test.failfast", "-test.run=^"+c.name+"$")
	cmd.Dir = c.pkg
	cmd.Env = append(os.Environ(), variable, "GOMAXPROCS=1",
		"RAPID_SEED=1", "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=1ms")
	began := time.Now()
	if err := cmd.Run(); err != nil {
		return usage{}, err
	}
	return usage{cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), time.Since(began)}, nil
}
