//go:build !linux

package hostnet

import "errors"

// ReadNetwork returns the interfaces and addresses, with an error for the missing routes.
func ReadNetwork() (*Network, error) { return ReadAddresses(), errors.New("[tun] requires Linux") }
