//go:build !slim

package main

// A host without any CAs, such as the container image, verifies brokers with Mozilla's roots.
// The slim build cannot have an upstream, so it does not need them.
import _ "golang.org/x/crypto/x509roots/fallback"
