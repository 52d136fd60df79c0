//go:build !linux

package privilege

import "syscall"

// ForNetworkTool returns nil, because this system has no capabilities.
func ForNetworkTool() *syscall.SysProcAttr { return nil }
