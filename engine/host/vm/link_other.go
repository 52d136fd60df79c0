//go:build !linux || slim

package vm

import (
	"errors"

	"sheaf/engine/config"
	"sheaf/netstack/link"
)

// Supported returns an error if this build cannot connect virtual machines.
func Supported() error {
	return errors.New("[vm]: virtual machines require Linux and are not included in the slim build; remove the table")
}

func (*opener) link(*config.VMPort) (link.Link, error) { return nil, Supported() }
