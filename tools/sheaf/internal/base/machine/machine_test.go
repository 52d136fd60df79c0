package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

func TestOutputIsBounded(t *testing.T) {
	if _, err := exec.LookPath("yes"); err != nil {
		t.Skip("needs the programs echo and yes")
	}
	if out, err := boundedOutput(exec.Command("echo", "123"), 4); out != "123\n" || err != nil {
		t.Errorf("at the bound: %q, %v", out, err)
	}
	for _, program := range []string{"echo", "yes"} {
		if out, err := boundedOutput(exec.Command(program, "1234"), 4); out != "" || !errors.Is(err, errLongOutput) {
			t.Errorf("the output of %s is %q, %v, want none and errLongOutput", program, out, err)
		}
	}
}

func TestFailuresOfPrograms(t *testing.T) {
	script := filepath.Join(t.TempDir(), "script")
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip("needs a shell")
	}
	if err := os.WriteFile(script, []byte("echo out; echo err >&2; exit 3"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Managed().Run(t.Context(), "sh "+script); fmt.Sprint(err) != "sh "+script+": exit status 3: out\nerr" {
		t.Errorf("a change: %v", err)
	}
	if _, err := Managed().Run(t.Context(), "no-such-program"); !errors.Is(err, exec.ErrNotFound) || !strings.Contains(err.Error(), "no-such-program") {
		t.Errorf("a missing program: %v", err)
	}
	if out, err := Local(nil).Run(t.Context(), "sh "+script); out != "out\n" || fmt.Sprint(err) != "exit status 3" {
		t.Errorf("a query: %q, %v", out, err)
	}
}

func TestServiceRunsAFileHoweverItIsSpelled(t *testing.T) {
	m := Machine{Root: t.TempDir()}
	dir := filepath.Dir(m.DefaultConfig())
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.Symlink(dir, m.File("link"))); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	for arguments, runs := range map[string]string{
		"up": "sheaf.toml", "up --certificates": "sheaf.toml", "up -c DIR/sheaf.toml": "sheaf.toml", "up --config=DIR/a=b.toml": "a=b.toml",
		"-cDIR/a b.toml up": "a b.toml", "up --config DIR/a b.toml --refuse": "a b.toml", "up -c ${FILE}": "", "up -c sheaf.toml": "",
	} {
		execStart := "{ path=/usr/bin/sheaf ; argv[]=/usr/bin/sheaf " + strings.ReplaceAll(arguments, "DIR", dir) + " ; ignore_errors=no }"
		for _, name := range []string{"sheaf.toml", "a=b.toml", "a b.toml"} {
			for _, config := range []string{name, dir + "//" + name, "../../link/" + name} {
				if got := m.Starts(execStart, config); got != (name == runs) {
					t.Errorf("%q runs %q: got %v", arguments, config, got)
				}
			}
		}
	}
}

func TestBootUnitFollowsTheService(t *testing.T) {
	for name, c := range map[string]struct{ service, environment, boot, want string }{
		"a drop-in":        {"sheaf up -c /srv/a.toml", "", "sheaf up --refuse --service", "/srv/a.toml"},
		"a variable":       {"sheaf up", "A=1 SHEAF_CONFIG=/srv/a.toml", "sheaf up --refuse --service", "/srv/a.toml"},
		"an unknown file":  {"sheaf up -c ${FILE}", "", "sheaf up --refuse --service", ""},
		"a second drop-in": {"sheaf up -c /srv/a.toml", "", "sheaf up --refuse -c /srv/b.toml", "/srv/b.toml"},
	} {
		outputs := map[string]string{
			"LoadState sheaf": "loaded", "ExecStart sheaf": c.service, "Environment sheaf": c.environment,
			"LoadState sheaf-refuse": "loaded", "ExecStart sheaf-refuse": c.boot,
		}
		m := Machine{Root: t.TempDir(), Run: func(_ context.Context, command string) (string, error) {
			return outputs[strings.TrimPrefix(command, "systemctl show -P ")], nil
		}}
		if err := os.MkdirAll(m.File("/run/systemd/system"), 0o755); err != nil {
			t.Fatal(err)
		}
		if got := m.UnitConfig(t.Context(), "sheaf-refuse"); got != c.want {
			t.Errorf("%s: the unit reads %q, want %q", name, got, c.want)
		}
	}
}
