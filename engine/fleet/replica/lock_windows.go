package replica

import (
	"errors"
	"os"
)

// tryLock fails, so a hub on Windows enrols sites only while it has no replicas.
func tryLock(*os.File) error { return errors.ErrUnsupported }
