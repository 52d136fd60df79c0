//go:build !linux

package tabledir

import "os"

// readInodes returns no entries, so that no [Listing] spares the check of every file.
func readInodes(*os.File, int) (map[string]uint64, error) { return nil, nil }
