package peering

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"sheaf/tunnel/identity"
)

// Package tunnel exports and documents these errors.
var (
	ErrConfig  = errors.New("tunnel: configuration")
	ErrAddress = errors.New("tunnel: bad address")
)

// DefaultKeepAlive is below the 30 s after which many NATs forget a UDP flow.
const DefaultKeepAlive = 25 * time.Second

// PeerConfig describes another gateway.
type PeerConfig struct {
	Name         string                 // Name must be unique and not empty.
	Fingerprints []identity.Fingerprint // A peer has one key, or two during a rotation. Peers cannot share one.
	Endpoint     string                 // Endpoint is a host:port. If it is empty, the peer must dial.
}

// maxFingerprints allows a peer's current key and its successor.
const maxFingerprints = 2

// Check returns an error if no tunnel would accept the peer. It matches [ErrConfig] or [ErrAddress].
func (c PeerConfig) Check() error {
	switch {
	case c.Name == "":
		return fmt.Errorf("%w: a peer has no name", ErrConfig)
	case len(c.Fingerprints) == 0 || slices.Contains(c.Fingerprints, identity.Fingerprint{}):
		return fmt.Errorf("%w: peer %q has no fingerprint", ErrConfig, c.Name)
	case len(c.Fingerprints) > maxFingerprints:
		return fmt.Errorf("%w: peer %q has more than %d fingerprints", ErrConfig, c.Name, maxFingerprints)
	case c.Endpoint != "":
		if err := CheckAddress(c.Endpoint, false); err != nil {
			return fmt.Errorf("endpoint of peer %q: %w", c.Name, err)
		}
	}
	return nil
}

// CheckAddress checks the form of host:port. An empty host and port 0 make sense
// only for listening.
func CheckAddress(s string, listen bool) error {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		return fmt.Errorf("%w %q: not host:port, such as gw.example.net:4747 or [2001:db8::1]:4747", ErrAddress, s)
	}

	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || (n == 0 && !listen) {
		return fmt.Errorf("%w %q: port %q is not a number from 1 to 65535", ErrAddress, s, port)
	}

	if host == "" && !listen {
		return fmt.Errorf("%w %q: no host", ErrAddress, s)
	}
	return nil
}
