//go:build !linux

package firewall

import "errors"

func readGeneration() (uint32, error) { return 0, errors.ErrUnsupported }

func readHookedChains() (map[Hook][]string, error) { return nil, errors.ErrUnsupported }
