//go:build !linux

package firewall

import "errors"

func readNetwork() (Network, error) { return Network{}, errors.ErrUnsupported }
