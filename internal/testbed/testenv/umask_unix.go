//go:build unix

package testenv

import "syscall"

func setUmask(mask int) { syscall.Umask(mask) }
