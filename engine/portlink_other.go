//go:build !linux || slim

package engine

import (
	"errors"

	"sheaf/netstack/link"
)

// canHaveGuests returns why this build can have no [vm].
func canHaveGuests() error {
	return errors.New("[vm]: guests take Linux, and are not in the slim build; remove the table")
}

func (*opener) link(*VMPort) (link.Link, error) { return nil, canHaveGuests() }
