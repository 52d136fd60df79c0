package durable

import "context"

// TakeTurn does nothing, because Windows cannot lock a directory.
func TakeTurn(context.Context, string) (done func()) { return func() {} }
