//go:build unix

package ci

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

// makefile has the steps of the tests. Each notes in bin/ran that it has run, and whether only for the pages.
const makefile = `
check: $(STEP)
quick slow left vuln vet-slim simulate-fixed test-packages:
	@echo $@$(if $(PAGES_ONLY),:pages) >>bin/ran
e2e-rest:
	@echo $@$(if $(PAGES_ONLY),:pages) >>bin/ran; ! grep -qs wrong README.md
fails:
	@echo $@ >>bin/ran; false
blind:
	@echo $@ >>bin/ran; echo 'blind: NOT RUN, no database'
edits:
	@echo $@ >>bin/ran; echo more >>source
`

// A checkout is a git repository with that Makefile.
type checkout struct {
	t   *testing.T
	dir string
}

func newCheckout(t *testing.T) checkout {
	for _, program := range []string{"bash", "git", "make"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	c := checkout{t, t.TempDir()}
	write(t, c.dir, "Makefile", makefile)
	c.shell("mkdir bin; echo bin >.gitignore; echo first >source; git init -q; git add .; git commit -qm first")
	return c
}

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// command returns a shell command that inherits no settings of make or git, and finds the script in $STEPS.
func (c checkout) command(line string) *exec.Cmd {
	script, err := filepath.Abs("steps.sh")
	if err != nil {
		c.t.Fatal(err)
	}
	cmd := exec.Command("sh", "-ec", line)
	cmd.Dir = c.dir
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "TMPDIR=" + os.TempDir(), "STEPS=" + script, "GO=true", "GIT_CONFIG_NOSYSTEM=1",
		"GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.com", "GIT_COMMITTER_NAME=test", "GIT_COMMITTER_EMAIL=test@example.com",
	}
	return cmd
}

func (c checkout) shell(line string) {
	c.t.Helper()
	if out, err := c.command(line).CombinedOutput(); err != nil {
		c.t.Fatalf("running %q: %v\n%s", line, err, out)
	}
}

// steps runs a command line, and returns the steps that have run and whether it has succeeded.
func (c checkout) steps(line string) (ran string, succeeded bool) {
	c.t.Helper()
	write(c.t, c.dir, "bin/ran", "")
	out, status := c.command(line).CombinedOutput()
	c.t.Logf("%s:\n%s", line, out)
	noted, err := os.ReadFile(filepath.Join(c.dir, "bin/ran"))
	if err != nil {
		c.t.Fatal(err)
	}
	return strings.Join(strings.Fields(string(noted)), " "), status == nil
}

func TestStepsRunInOrder(t *testing.T) {
	ran, succeeded := newCheckout(t).steps(`"$STEPS" 'fails slow' 'quick left'`)
	if want := "quick left fails slow"; ran != want || succeeded {
		t.Errorf("ran %q with success %v, want %q and a failure", ran, succeeded, want)
	}
}

// A step that the environment has narrowed would be recorded as passed in full.
func TestOnlyTheCommandLineNarrowsAStep(t *testing.T) {
	c := newCheckout(t)
	project, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	write(t, c.dir, "Makefile", string(project))
	write(t, c.dir, "bin/step", `echo "$CASE,$PACKAGES,$PAGES_ONLY" >bin/ran`)

	const check, variables = "make check STEP=quality CHECK='sh bin/step'", " CASE=fleet-12 PACKAGES=./engine PAGES_ONLY=1 "
	for line, want := range map[string]string{variables + check: ",./...,", check + variables: "fleet-12,./engine,1"} {
		if got, succeeded := c.steps(line); got != want || !succeeded {
			t.Errorf("%s: the step got %q with success %v, want %q", line, got, succeeded, want)
		}
	}
}

func TestStepsResume(t *testing.T) {
	const (
		resume = `"$STEPS" -r slow 'quick left'`
		all    = "quick left slow"
	)
	for _, c := range []struct {
		name, first, second string
		want                string // want lists the steps that the second command runs.
		fails               bool
	}{
		{name: "same files", first: resume, second: resume},
		{name: "same files in another commit", first: resume, second: "git commit -q --amend -m other; " + resume},
		{name: "other options of make", first: resume, second: "MAKEFLAGS=s " + resume},
		{name: "interrupted", first: `"$STEPS" -r quick`, second: resume, want: "left slow"},
		{name: "failed", first: resume + " fails", second: resume + " fails", want: "fails", fails: true},
		{name: "not run", first: resume + " blind", second: resume + " blind", want: "blind"},
		{name: "database outside the commit", first: resume + " vuln", second: resume + " vuln", want: "vuln"},
		{name: "without -r", first: resume, second: `"$STEPS" slow 'quick left'`, want: all},
		{name: "other files", first: resume, second: "echo 2 >source; git commit -qam second; " + resume, want: all},
		{name: "changed file", first: resume, second: "echo 2 >source; " + resume, want: all},
		{name: "new file", first: resume, second: "touch new; " + resume, want: all},
		{name: "passed with changes", first: "echo 2 >source; " + resume, second: "git checkout -q .; " + resume, want: all},
		{name: "changed meanwhile", first: `"$STEPS" -r edits`, second: `git checkout -q .; "$STEPS" -r edits`, want: "edits"},
		{name: "other variables", first: "MAKEFLAGS='-- PACKAGES=./one' " + resume, second: resume, want: all},
		{name: "other Go", first: resume, second: "GO=echo " + resume, want: all},
		{name: "no repository", first: "echo broken >.git/HEAD; " + resume, second: resume, want: all},
	} {
		t.Run(c.name, func(t *testing.T) {
			repo := newCheckout(t)
			if ran, _ := repo.steps(c.first); ran == "" {
				t.Fatal("the first command ran no step")
			}
			ran, succeeded := repo.steps(c.second)
			if ran != c.want || succeeded == c.fails {
				t.Errorf("the second command ran %q with success %v, want %q and %v", ran, succeeded, c.want, !c.fails)
			}
		})
	}
}

func TestChangeRepeatsTheStepsThatDependOnIt(t *testing.T) {
	const (
		resume = `"$STEPS" -r 'quick vet-slim simulate-fixed e2e-rest test-packages'`
		all    = "quick vet-slim simulate-fixed e2e-rest test-packages"
		pages  = "quick e2e-rest:pages test-packages:pages"
	)
	repo := newCheckout(t)
	if ran, _ := repo.steps(resume); ran != all {
		t.Fatalf("the first command ran %q, want %q", ran, all)
	}

	// Each change follows the one before it. inputs.sh does not know the step quick, which therefore always repeats.
	for _, c := range []struct {
		file, text, want string
		fails            bool
	}{
		{file: "docs/data/figures.csv", want: pages},
		{file: "README.md", text: "wrong", want: pages, fails: true},
		{file: "README.md", text: "wrong", want: "e2e-rest:pages", fails: true},
		{file: "README.md", text: "right", want: pages},
		{file: "README.md", text: "right"},
		{file: "lib/SPEC.md", want: all},
		{file: "lib/docs/notes.txt", want: all},
		{file: "lib/lib.go", want: all},
		{file: "lib/lib_test.go", want: "quick vet-slim test-packages"},
		{file: "e2e/tls/tls_test.go", want: "quick vet-slim e2e-rest"},
		{file: "packaging/build.sh", want: "quick vet-slim e2e-rest test-packages"},
		{file: "tools/simulate/world_test.go", want: "quick vet-slim simulate-fixed"},
	} {
		repo.shell("mkdir -p " + filepath.Dir(c.file))
		write(t, repo.dir, c.file, c.text)
		ran, succeeded := repo.steps("git add .; git commit -q --allow-empty -m change; " + resume)
		if ran != c.want || succeeded == c.fails {
			t.Errorf("after writing %q to %s, ran %q with success %v, want %q and %v", c.text, c.file, ran, succeeded, c.want, !c.fails)
		}
	}
}
