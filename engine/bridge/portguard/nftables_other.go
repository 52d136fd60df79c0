//go:build !linux

package portguard

import "errors"

// Reserve needs Linux.
func Reserve(port uint16, uid int) error { return errors.ErrUnsupported }

// Release needs Linux.
func Release(port uint16) error { return errors.ErrUnsupported }

// IsReserved needs Linux.
func IsReserved(port uint16) (bool, error) { return false, errors.ErrUnsupported }
