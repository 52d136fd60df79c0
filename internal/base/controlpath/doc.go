// Package sockowner checks which user is at the other end of the control socket, for both the
// gateway and its clients.

package controlpath

import "errors"

// ErrControl reports that the control socket cannot be opened or trusted.
var ErrControl = errors.New("control socket")
