// Package governor fits the Go runtime to a gateway's load.
//
// This package is kept public for compatibility. Package sheaf lists those meant for other programs.
//
// A gateway that carries messages sleeps and wakes hundreds of times a second, to work
// for microseconds. The runtime wakes more threads each time: one that looks for work
// whenever a goroutine becomes ready, and its monitor, sysmon, which after the first
// system call looks every 20 us whether one blocks. That was measured at half of a
// gateway's processor time. So the process is in one of two states:
//
//	ordinary  as any Go program: before Start, while it is idle, and while it is busy
//	light     packets keep coming and take less than a third of a core: goroutines take
//	          turns on one thread, and the runtime is not told of calls that cannot block
//
// How it flows: devices and sockets make their calls through [Syscall], which now and then
// samples the process's processor time. Nothing runs while there are no packets.
//
// Limitations: Linux only. While the load is light, sysmon may sleep for 250 ms; a goroutine
// that suddenly computes for long without any system call is not preempted before.
//
// Deprecated: sheaf no longer uses this package. Setting GOMAXPROCS=1 at start recovers part of
// the saving without changing the runtime while it runs.
package governor
