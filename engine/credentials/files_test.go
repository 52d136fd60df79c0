package credentials

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"sheaf/netstack/boundedfile"
)

func TestFileSizeLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "crl")
	for _, size := range []int64{maxFile, maxFile + 1} {
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size)); err != nil {
			t.Fatal(err)
		}
		_, _, err := readFile(path, false)
		if size == maxFile && err != nil || size > maxFile && !errors.As(err, new(*boundedfile.TooLargeError)) {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}
