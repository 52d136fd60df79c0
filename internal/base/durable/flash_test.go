package durable

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "sheaf/internal/testbed/testenv"
)

// The package tests run FlashDir and MoveToFlash on a router.
func TestMove(t *testing.T) {
	const absent = "absent"
	largest := strings.Repeat("x", maxMovedSize)
	for _, tt := range []struct {
		name, dst, src, wantDst, wantSrc string
		fails                            bool
	}{
		{"new router", absent, absent, absent, absent, false},
		{"upgrade", absent, "old", "old", absent, false},
		{"flash was full", "", "old", "old", absent, false},
		{"both exist", "new", "old", "new", "old", false},
		{"largest", absent, largest, largest, absent, false},
		{"too large", absent, largest + "x", absent, largest + "x", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dst, src := filepath.Join(t.TempDir(), "month"), filepath.Join(t.TempDir(), "month")
			for path, content := range map[string]string{dst: tt.dst, src: tt.src} {
				if content == absent {
					continue
				}
				if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if err := move(dst, src); (err != nil) != tt.fails {
				t.Errorf("the error is %v", err)
			}
			for path, want := range map[string]string{dst: tt.wantDst, src: tt.wantSrc} {
				got, err := os.ReadFile(path)
				if err != nil {
					got = []byte(absent)
				}
				if string(got) != want {
					t.Errorf("%s is %.10q, want %.10q", path, got, want)
				}
			}
		})
	}
}
