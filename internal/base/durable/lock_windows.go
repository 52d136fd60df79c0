package durable

import "context"

// LockDir does nothing, because Windows cannot lock a directory.
func LockDir(context.Context, string) (done func()) { return func() {} }
