package replica

import (
	"testing"

	"sheaf/internal/testbed/stored"
)

func TestStoredNotesOpen(t *testing.T) {
	stored.Each(t, "replicas", func(t *testing.T, f stored.Files) {
		paths := []string{f.Path(reloadFile)}
		for _, subdirectory := range []string{heartbeatDir, arrivalDir} {
			listed, err := Dir(f.Dir).list(subdirectory)
			if err != nil || len(listed) == 0 {
				t.Fatalf("%s has the notes %q: %v", subdirectory, listed, err)
			}
			paths = append(paths, listed...)
		}

		for _, path := range paths {
			stored.WantWhole(t, stored.Read(t, path), readNote(path))
		}
	})
}
