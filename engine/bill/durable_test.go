package bill

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"testing"
	"time"

	"sheaf/internal/base/durable/durabletest"
)

func TestMonthFileSurvivesAPowerFailure(t *testing.T) {
	disk, now := durabletest.Watch(t, t.TempDir()), time.Date(2026, 3, 9, 0, 0, 0, 0, time.UTC)
	b, err := Open(filepath.Join(disk.Dir, "lib/month"), now)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	for _, total := range []uint64{1000, 2000, 3000} {
		b.Count(now, total)
		disk.Check(b.Save, func(dir string) string {
			month, err := Read(filepath.Join(dir, "lib/month"), now)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err.Error()
			}
			return fmt.Sprint(month.Bytes)
		})
	}
}
