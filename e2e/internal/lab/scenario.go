//go:build linux

package lab

import (
	"bytes"
	"encoding/gob"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// samplesEnv names the file in which a scenario's process leaves its samples.
const samplesEnv = "SHEAF_E2E_SAMPLES"

// A Scenario is a test of another package that a benchmark repeats to collect its samples.
type Scenario struct {
	Dir  string // Dir is the package's folder, relative to the root of the repository.
	Test string
}

// Benchmarking reports whether this process runs a test as a [Scenario].
func Benchmarking() bool { return os.Getenv(samplesEnv) != "" }

// Run runs the test in a process of its own, and records its samples under the name of t. It
// compiles the package's tests into binDir, unless they are already there.
func (s Scenario) Run(t *testing.T, binDir string) {
	t.Helper()
	Require(t)
	fd, err := unix.FcntlInt(uintptr(hostNetwork), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	host := os.NewFile(uintptr(fd), "host network")
	defer host.Close()

	path := filepath.Join(t.TempDir(), "samples")
	cmd := exec.Command(s.compile(t, binDir), "-test.v", "-test.run=^"+s.Test+"$")
	cmd.Dir = RepositoryPath(s.Dir)
	// The process stays in the isolated namespace, and gets the host's as descriptor 3 for Download.
	cmd.ExtraFiles = []*os.File{host}
	cmd.Env = append(cmd.Environ(), hostNetworkEnv+"=3", samplesEnv+"="+path, fullProgram.variable+"="+Sheaf(t))
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runErr := cmd.Run()
	if err := errors.Join(runErr, s.loadSamples(t, path)); err != nil {
		t.Errorf("%s in %s: %v", s.Test, s.Dir, err)
	}
}

// compile returns the path of the package's test binary.
func (s Scenario) compile(t *testing.T, binDir string) string {
	t.Helper()
	binary := filepath.Join(binDir, filepath.Base(s.Dir)+".test")
	if _, err := os.Stat(binary); err == nil {
		return binary
	}
	if _, err := Download(exec.Command("go", "test", "-c", "-vet=off", "-o", binary, "sheaf/"+s.Dir)); err != nil {
		t.Fatal(err)
	}
	return binary
}

// saveSamples writes this process's samples. It uses gob, because JSON has no infinity.
func saveSamples() error {
	samples.Lock()
	defer samples.Unlock()
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(samples.all); err != nil {
		return err
	}
	return os.WriteFile(os.Getenv(samplesEnv), b.Bytes(), 0o600)
}

// loadSamples adds the samples that the scenario's process has saved to those of this process.
func (s Scenario) loadSamples(t *testing.T, path string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var saved []Sample
	if err := gob.NewDecoder(bytes.NewReader(b)).Decode(&saved); err != nil {
		return err
	}
	samples.Lock()
	defer samples.Unlock()
	for _, sample := range saved {
		sample.What = t.Name() + strings.TrimPrefix(sample.What, s.Test)
		samples.all = append(samples.all, sample)
	}
	return nil
}
