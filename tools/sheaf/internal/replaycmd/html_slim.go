//go:build slim

package replaycmd

import "errors"

var errNoHTML = errors.New("the slim build cannot write HTML reports; use the full build")

func checkHTML(string) error { return errNoHTML }

func (r *runner) writeHTML(result) error { return errNoHTML }

// slim is true in the slim build, where the linker drops the code that it guards.
const slim = true
