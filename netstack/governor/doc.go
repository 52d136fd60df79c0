// Package governor adapts the Go runtime to a gateway's load.
//
// A gateway that carries messages wakes up hundreds of times a second to work for microseconds. Each time, the
// runtime wakes further threads. One looks for work whenever a goroutine becomes runnable. Another, the sysmon
// monitor, checks every 20 us after the first system call whether a call is blocking. This overhead was measured
// at half of a gateway's CPU time. The governor therefore switches the process between two states:
//
//	ordinary  The runtime's defaults apply. This is the state before Start, when idle and when busy.
//	light     Packets arrive steadily but need less than a third of a core. All goroutines share
//	          one thread, and non-blocking system calls bypass the scheduler.
//
// Interfaces and sockets make their system calls through [Syscall], which periodically samples the process's CPU
// time. Nothing runs while there are no packets.
//
// Limitations: the package works only on Linux. Under light load, sysmon may sleep for 250 ms. A goroutine that
// starts a long computation without system calls is not preempted until then.
//
// This package is kept public for compatibility. Package sheaf lists those meant for other programs.
//
// Deprecated: sheaf no longer uses this package. Setting GOMAXPROCS=1 at start recovers part of
// the saving without changing the runtime while it runs.
package governor
