package durable

import "os"

// hold does nothing, because Windows cannot rename an open file. Only a file's age tells whether it is in use.
func hold(*os.File) (release func()) { return func() {} }

func isHeld(Dir, string) (held, known bool) { return false, false }
