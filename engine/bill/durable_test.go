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
	f, err := OpenFile(filepath.Join(disk.Dir, "lib/month"), now)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, total := range []uint64{1000, 2000, 3000} {
		write := func() error { return f.Write(Totals{Current: Month{"2026-03", total}}, nil, now) }
		disk.Check(write, func(dir string) string {
			month, err := Read(filepath.Join(dir, "lib/month"), now)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err.Error()
			}
			return fmt.Sprint(month.Bytes)
		})
	}
}
