//go:build !linux

package main

import "errors"

func runTUN(string, []string) (int, error) {
	return codeSetUp,
		errors.New("--tun needs the network namespaces of Linux; leave it out to run the demo on loopback")
}
