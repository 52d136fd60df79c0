//go:build !linux

package tun

func openHostSource(*Interface) (hostSource, error) { return openPolledHost() }
