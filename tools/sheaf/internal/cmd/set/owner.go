package set

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"sheaf/internal/base/advice"
	"sheaf/internal/base/system"
)

// explainOwner names the owner of a certificate or key that a user may not read. It returns any other error unchanged.
func explainOwner(readErr error, user int, sudo advice.Sudo) error {
	denied, ok := errors.AsType[*fs.PathError](readErr)
	if !ok || !errors.Is(denied, fs.ErrPermission) {
		return readErr
	}
	path := closedPart(denied.Path)
	info, err := os.Stat(path)
	if err != nil {
		return readErr
	}
	owner, _, ok := system.Owner(info)
	if !ok || owner == user {
		return readErr
	}

	if user != 0 && sudo != advice.SudoNeedless {
		return fmt.Errorf("%w; %s belongs to user %d", readErr, path, owner)
	}
	// This error hides its cause, so that sudo is not advised. In a container's volume, root would write a copy that
	// the gateway cannot read.
	return fmt.Errorf("%v; %s belongs to user %d, so %s", readErr, path, owner, accessAdvice(owner, user))
}

// accessAdvice says how a gateway that runs as user can get at a file of another owner.
func accessAdvice(owner, user int) string {
	grant := fmt.Sprintf("let user %d read it", user)
	if owner == 0 { // A gateway that needs no privileges should not get them for one file.
		return grant
	}
	return "run the gateway or its container as that user (docs/install.md), or " + grant
}

// closedPart returns the directory on the way to a file that this user cannot enter, or else the file's path.
func closedPart(path string) string {
	_, err := filepath.EvalSymlinks(path)
	if hidden, ok := errors.AsType[*fs.PathError](err); ok {
		return filepath.Dir(hidden.Path)
	}
	return path
}
