//go:build !linux

package tun

// WatchForwarding never calls changed on this system.
func WatchForwarding(changed func()) (stop func()) { return func() {} }
