package usertext

import "time"

// Time formats a time with the name of its zone. The reader is often in another zone than the gateway.
func Time(t time.Time) string { return t.Format(time.DateTime + " MST") }
