//go:build !linux

package main

import "errors"

var errNoGuests = errors.New("the guests section needs Linux; select other sections with -only")

func newRingWay(string) (guestWay, error)   { return nil, errNoGuests }
func newVhostWay(string) (guestWay, error)  { return nil, errNoGuests }
func newStreamWay(string) (guestWay, error) { return nil, errNoGuests }
