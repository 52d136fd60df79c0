//go:build !linux

package engine

import (
	"errors"

	"sheaf/netstack/link"
)

// canHaveGuests returns why this build can have no [vm].
func canHaveGuests() error { return errors.New("[vm]: guests take Linux; remove the table") }

func (*opener) link(*VMPort) (link.Link, error) { return nil, canHaveGuests() }
