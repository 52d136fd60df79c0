// This file is added to package runtime; ../overlay_test.go has the lines that call it.
//
// The goroutines of a synctest bubble take turns. A goroutine keeps its turn until it blocks or ends,
// even if the garbage collector, a system call or preemption interrupts it. A seeded generator then
// chooses the next one. GOMAXPROCS is 1, so nothing here needs a lock.

package runtime

import _ "unsafe" // The directive go:linkname needs this import.

var seeded struct {
	seed, state uint64
	turn        guintptr
	ready       [1 << 14]guintptr // ready holds the goroutines that wait for their turn.
	n           int               // n is the number of entries in ready.
	processes   [8]struct {
		stopped bool
		held    gQueue // held has the goroutines that could run if the process were not stopped.
		wall    int64  // wall is the offset of the process's wall clock in nanoseconds.
	}
}

// SimSeed seeds the next bubble.
func SimSeed(seed uint64) {
	seeded.state = seed
	seeded.seed = seededNext()
	clear(seeded.processes[:])
}

// SimEnter makes the caller, and the goroutines that it starts, part of a process.
func SimEnter(process int) { getg().process = process }

// SimJump moves the wall clock of a process.
func SimJump(process int, nanoseconds int64) { seeded.processes[process].wall += nanoseconds }

// SimStop suspends a process while time passes, or resumes it.
func SimStop(process int, stopped bool) {
	systemstack(func() {
		p := &seeded.processes[process]
		for p.stopped = stopped; !stopped && !p.held.empty(); {
			gp := p.held.pop()
			gp.bubble.changegstatus(gp, _Gdead, _Grunnable)
			seededPut(gp)
		}
	})
}

// seededNext is SplitMix64.
func seededNext() uint64 {
	seeded.state += 0x9e3779b97f4a7c15
	z := seeded.state
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

//go:linkname seededRand
func seededRand() uint64 {
	if getg().bubble == nil {
		return rand()
	}
	return seededNext()
}

// seededStatus tracks which goroutine has the turn.
func seededStatus(gp *g, status uint32) {
	switch {
	case status == _Grunning:
		seeded.turn.set(gp)
	case status == _Gdead, status == _Gwaiting && gp.waitreason.isIdleInSynctest():
		seeded.turn = 0
	}
}

// seededPut queues a runnable goroutine that must wait for its turn, and reports whether it has done so.
func seededPut(gp *g) bool {
	if gp.bubble == nil || gp == seeded.turn.ptr() {
		return false
	}
	seeded.ready[seeded.n].set(gp)
	seeded.n++
	return true
}

// seededGet returns the goroutine whose turn begins, or nil.
func seededGet() *g {
	for seeded.turn == 0 && seeded.n > 0 {
		// Only a real choice draws a number. The bubble's root goroutine also wakes for stopped timers,
		// and how many of those remain on its heap depends on the garbage collector.
		var i uint64
		if seeded.n > 1 {
			i = seededNext() % uint64(seeded.n)
		}
		gp := seeded.ready[i].ptr()
		seeded.n--
		seeded.ready[i] = seeded.ready[seeded.n]
		p := &seeded.processes[gp.process]
		if !p.stopped {
			return gp
		}
		p.held.pushBack(gp)
		gp.bubble.changegstatus(gp, _Grunnable, _Gdead) // A held goroutine must not keep virtual time from advancing.
	}
	return nil
}
