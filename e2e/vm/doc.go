// Package vm tests the gateway's VM ports with real guests in QEMU. Package sheaf/e2e says how to
// run the tests.
//
// A guest boots the kernel of Debian's linux-image-cloud-amd64, which the tests download but do not
// install. Its initramfs runs sheaf/e2e/guest. A test sends it commands over a serial port, in the
// protocol of sheaf/e2e/internal/order. A guest has a NIC on each type of port and uses one at a time, so it
// needs to boot only once. The guests that follow the manual run only Debian's programs instead.
//
// QEMU emulates the CPU unless E2E_KVM is 1. An emulated guest boots in 3 s, and takes a few hundred
// microseconds for what the host does in ten. E2E_QEMU names an emulator to use instead of
// qemu-system-x86_64.
package vm
