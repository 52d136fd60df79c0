//go:build slim

package main

import (
	"errors"

	"sheaf/tools/replay"
)

var errNoHTML = errors.New("the slim build writes no page; replay a capture with the full build")

func checkHTML(string) error { return errNoHTML }

func (r *replayRun) writeHTML(*replay.Report) error { return errNoHTML }
