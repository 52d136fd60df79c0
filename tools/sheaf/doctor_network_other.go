//go:build !linux

package main

import "errors"

func readNetwork() (*network, error) { return nil, errors.New("[tun] takes Linux") }
