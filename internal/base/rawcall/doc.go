// Package rawcall makes the data path's system calls without notifying the Go runtime.
//
// An ordinary system call wakes the runtime's monitor thread, which then polls every 20 µs until the
// process is idle again. For a small message that costs about as much as the work itself. A call on
// a non-blocking descriptor does not need the monitor.
//
// The monitor also preempts goroutines and polls the network while every thread is busy. If it
// slept through a flood, the flood's goroutine could keep its thread for a minute. This package
// therefore adds up the work of the process, and wakes the monitor if a few milliseconds of it pass
// without [Waiting]. [Syscall] counts itself. A loop that can run for long without a system call
// uses [Worked].
//
// Other systems than Linux have only Worked, which does nothing there.
package rawcall
