package machine

import (
	"fmt"
	"io"
	"os"
	"testing"
)

func TestCommandFollowsHowTheUserRunsSheaf(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	root := t.TempDir()
	for _, c := range []struct{ startedBySudo, file, want string }{
		{os.Args[0] + " doctor", root + "/etc/sheaf/sheaf.toml", "sudo sheaf up"},
		{"/bin/bash", "other.toml", "sheaf up -c other.toml"},
	} {
		t.Setenv("SUDO_COMMAND", c.startedBySudo)
		if got := (Machine{Root: root}).Shell(c.file).Here("sheaf up"); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestPipeIsNotRead(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	fmt.Fprint(w, "text")
	w.Close()
	IsRootless(fmt.Sprint("/dev/fd/", r.Fd()))
	if rest, _ := io.ReadAll(r); string(rest) != "text" {
		t.Errorf("the pipe has %q left", rest)
	}
}

func TestDefaultFileIsNamedIfTheVariableNamesAnother(t *testing.T) {
	t.Setenv("SHEAF_CONFIG", "/etc/sheaf/other.toml")
	if got := (Machine{}).Shell("/etc/sheaf/sheaf.toml").Config; got != "/etc/sheaf/sheaf.toml" {
		t.Errorf("-c is %q", got)
	}
}
