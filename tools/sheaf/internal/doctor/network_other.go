//go:build !linux

package doctor

import "errors"

func readNetwork() (*network, error) { return nil, errors.New("[tun] requires Linux") }
