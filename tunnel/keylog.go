//go:build !debug

package tunnel

import "io"

// keyLog returns where the secrets of carriers are written: nowhere, whatever the environment
// says. Only a build with the tag debug has the code for it.
func keyLog() io.Writer { return nil }
