package underlay

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

func TestNameServersBehindAStub(t *testing.T) {
	dir := t.TempDir()
	files := []string{filepath.Join(dir, "stub"), filepath.Join(dir, "upstream"), filepath.Join(dir, "missing")}
	upstream := "# nameserver 192.0.2.99\nnameserver\nnameserver x\nnameserver 192.0.2.0\n"
	for i := range maxNameServers + 1 {
		upstream += fmt.Sprintf("nameserver\t192.0.2.%d\r\n", i)
	}
	for i, text := range []string{"nameserver 127.0.0.53\n", upstream} {
		if err := os.WriteFile(files[i], []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := fmt.Sprint(nameServers(files)); got != "[192.0.2.0 192.0.2.1 192.0.2.2 192.0.2.3 192.0.2.4 192.0.2.5]" {
		t.Errorf("the name servers are %s, want 192.0.2.0 to 192.0.2.5 in order", got)
	}
}
