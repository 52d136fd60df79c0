//go:build linux

package simulate

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// A simulation replaces the process's source of random numbers, so tests cannot use t.Parallel. This file runs each
// top-level test in a worker process instead.

// cpus is the number of workers that run at the same time. Each uses only one thread.
var cpus = runtime.GOMAXPROCS(0)

// workerTest is an environment variable. In a worker, it names the test to run.
const workerTest = "SIMULATE_TEST"

// shouldUseWorkers reports whether all tests are to run, with only flags that mean the same in several processes.
func shouldUseWorkers() bool {
	shareable := []string{"test.v", "test.short", "test.count", "test.timeout", "test.paniconexit0", "test.testlogfile"}
	should := cpus > 1 && os.Getenv(workerTest) == ""
	flag.Visit(func(f *flag.Flag) { should = should && slices.Contains(shareable, f.Name) })
	return should
}

// workerCommand returns the command that runs one test of this program. The worker does not outlive this process.
func workerCommand(test string, args ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], slices.Concat(args, []string{"-test.run=^" + test + "$"})...)
	cmd.Env = append(os.Environ(), workerTest+"="+test)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// runAllInWorkers runs all tests, and returns the exit code.
func runAllInWorkers() int {
	list, err := exec.Command(os.Args[0], "-test.list=.").Output()
	must(err)
	tests := strings.Fields(string(list))
	pool := workerPool{args: os.Args[1:], out: os.Stdout, logFile: flag.Lookup("test.testlogfile").Value.String()}
	if timeout := flag.Lookup("test.timeout").Value.(flag.Getter).Get().(time.Duration); timeout > 0 {
		pool.deadline = time.Now().Add(timeout)
	}
	hasPassed := pool.run(tests)
	// Each worker has checked the known misses of its own test.
	hasPassed = areMissesMeasured(func(test string) bool { return !slices.Contains(tests, test) }) && hasPassed
	if flag.Lookup("test.v").Value.String() == "test2json" {
		fmt.Print(framing)
	}
	if !hasPassed {
		fmt.Println("FAIL")
		return 1
	}
	fmt.Println("PASS")
	return 0
}

// framing precedes the lines of package testing that `go test -json` interprets.
const framing = "\x16"

// lastVerdict matches the line with which a test program ends its output.
var lastVerdict = regexp.MustCompile(`(?m)^` + framing + `?(PASS|FAIL)\n\z`)

// A workerPool runs tests in workers, and joins what they write as if one process had run them.
type workerPool struct {
	args     []string
	deadline time.Time // deadline is zero if there is none.
	out      io.Writer
	// logFile, if it is set, gets the files and variables that the tests read. They decide whether go test may use a
	// cached result.
	logFile string

	mu        sync.Mutex // mu guards out and the remaining fields.
	log       []byte
	hasFailed bool
}

const logHeader = "# test log\n"

// run reports whether all tests have passed.
func (p *workerPool) run(tests []string) bool {
	dir, err := os.MkdirTemp("", "simulate")
	must(err)
	defer os.RemoveAll(dir)
	queue := make(chan int)
	var workers sync.WaitGroup
	for range cpus {
		workers.Go(func() {
			for i := range queue {
				// Each run has a log of its own, also if two runs of one test overlap.
				p.runTest(tests[i], filepath.Join(dir, strconv.Itoa(i)))
			}
		})
	}
	for i := range tests {
		queue <- i
	}
	close(queue)
	workers.Wait()
	if p.logFile != "" {
		must(os.WriteFile(p.logFile, append([]byte(logHeader), p.log...), 0o600))
	}
	return !p.hasFailed
}

func (p *workerPool) runTest(test, logFile string) {
	out, err := p.outputOf(test, logFile)
	log, _ := os.ReadFile(logFile) // A worker that crashes may leave none.
	p.mu.Lock()
	defer p.mu.Unlock()
	_, _ = p.out.Write(lastVerdict.ReplaceAll(out, nil))
	p.log = append(p.log, bytes.TrimPrefix(log, []byte(logHeader))...)
	if err != nil {
		fmt.Fprintf(p.out, "%s: %v\n", test, err)
		p.hasFailed = true
	}
}

func (p *workerPool) outputOf(test, logFile string) ([]byte, error) {
	args := slices.Concat(p.args, []string{"-test.testlogfile=" + logFile})
	if !p.deadline.IsZero() {
		left := time.Until(p.deadline)
		if left <= 0 {
			return nil, os.ErrDeadlineExceeded
		}
		args = append(args, fmt.Sprint("-test.timeout=", left))
	}
	cmd, replay := workerCommand(test, args...), logFile+".replay"
	cmd.Env = append(cmd.Env, replayFile+"="+replay)
	out, err := cmd.CombinedOutput()
	return out, withReplay(err, replay)
}

// TestWorkerPool runs itself in a worker, which behaves as a variable says.
func TestWorkerPool(t *testing.T) {
	const behaviour = "SIMULATE_BEHAVIOUR"
	switch os.Getenv(behaviour) {
	case "passes":
		return
	case "fails":
		t.Fatal("as planned")
	case "is killed":
		must(syscall.Kill(os.Getpid(), syscall.SIGKILL))
	}
	for _, c := range []struct {
		behaviour string
		deadline  time.Time
		want      string
	}{
		{"passes", time.Now().Add(time.Hour), "--- PASS: TestWorkerPool"},
		{"fails", time.Time{}, "as planned"},
		{"is killed", time.Time{}, "TestWorkerPool: signal: killed"},
		{"is too late", time.Now(), "TestWorkerPool: i/o timeout"},
	} {
		t.Setenv(behaviour, c.behaviour)
		var out strings.Builder
		pool := workerPool{args: []string{"-test.v"}, deadline: c.deadline, out: &out, logFile: filepath.Join(t.TempDir(), "log")}
		hasPassed := pool.run([]string{t.Name(), t.Name(), t.Name()})
		if hasPassed != (c.behaviour == "passes") || strings.Count(out.String(), c.want) != 3 || lastVerdict.MatchString(out.String()) {
			t.Errorf("a worker that %s: passed: %v, output %q", c.behaviour, hasPassed, &out)
		}
		log, err := os.ReadFile(pool.logFile)
		must(err)
		if hasPassed && (strings.Count(string(log), logHeader) != 1 || strings.Count(string(log), behaviour) != 3) {
			t.Errorf("the log is %q", log)
		}
	}
}
