//go:build !linux

package acl

import "errors"

func readAttribute(string) ([]byte, error) { return nil, errors.ErrUnsupported }

func writeAttribute(string, []byte) error { return errors.ErrUnsupported }
