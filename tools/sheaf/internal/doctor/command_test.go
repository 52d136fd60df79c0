package doctor

import "testing"

func TestCommandsNameTheExaminedConfiguration(t *testing.T) {
	for path, want := range map[string]string{
		"/etc/sheaf/sheaf.toml": "run: sudo sheaf reload",
		"/srv/a b.toml":         "run: sudo sheaf reload -c '/srv/a b.toml'",
	} {
		d := &doctor{host: localHost(), path: path}
		if got := d.withCommand("run", "sudo sheaf reload"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
