//go:build !linux

package doctor

import "errors"

func readGeneration() (uint32, error) { return 0, errors.ErrUnsupported }

func readForwardHooks() ([]string, error) { return nil, errors.ErrUnsupported }
