//go:build !linux

package governor

// Start leaves the runtime as it is.
func Start() (stop func()) { return func() {} }
