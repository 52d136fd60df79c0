//go:build !linux

package governor

// Start does nothing on this operating system.
func Start() (stop func()) { return func() {} }
