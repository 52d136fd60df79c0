package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/internal/base/system/systemtest"
	_ "sheaf/internal/testbed/testenv"
)

func TestExpandPatterns(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"b.pcap", "A.PCAP", "c.log", "site [1]/d.pcap", "site 1/e.pcap"} {
		_ = os.Mkdir(filepath.Dir(name), 0o700) // The current directory exists.
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	check := func(args, want string) {
		t.Helper()
		files, err := ExpandPatterns(strings.Split(args, ","))
		got := strings.Join(files, ",")
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s expands to %q, want %q", args, got, want)
		}
	}

	check("*.pcap", "*.pcap")

	systemtest.FakeWindows(t)
	check("*.pcap", "A.PCAP,b.pcap")
	check("?.log,-,missing,b.*", "c.log,-,missing,b.pcap")
	check("[b].pcap", "[b].pcap")
	check("site [1]/*", "site [1]/d.pcap")
	check("SITE*/*.pcap", "site 1/e.pcap,site [1]/d.pcap")
	check("b.pcap,*.csv", "no file matches *.csv")
}
