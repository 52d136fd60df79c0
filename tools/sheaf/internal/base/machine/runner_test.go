package machine

import (
	"fmt"
	"strings"
	"testing"
)

func FuzzConfigOfUp(f *testing.F) {
	want := map[string]string{
		"sheaf up": " true", "/opt/sheaf-1 -c a up": "a true", "sheaf up --certificates --config=a": "a true",
		"sheaf init --broker --up --listen :1 -c a": "a true", "sheaf join --up --tls -ca TOKEN": "a true", "sheaf join TOKEN": " false",
		"sudo sheaf up": " false", "sheaf up --check": " false", "sheaf invite up": " false", "tailscale up": " false",
	}
	for line := range want {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		file, ok := configOfUp(strings.Split(line, " "))
		if got := fmt.Sprintf("%s %v", file, ok); want[line] != "" && got != want[line] || ok && !strings.Contains(line, "up") {
			t.Errorf("%q: got %q", line, got)
		}
	})
}
