package privilege

import "syscall"

// ForNetworkTool returns the attributes with which a gateway passes CAP_NET_ADMIN to a program that it starts.
func ForNetworkTool() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{AmbientCaps: []uintptr{CapNetAdmin}}
}
