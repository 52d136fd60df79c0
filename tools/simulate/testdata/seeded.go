// This file is added to package runtime; ../overlay_test.go has the lines that call it.
//
// The goroutines of a synctest bubble take turns. One has the turn until it blocks or
// ends, whatever interrupts it meanwhile (the collector, a system call, preemption), and
// a seeded generator chooses the next. GOMAXPROCS is 1, so nothing here needs a lock.

package runtime

import _ "unsafe" // for go:linkname

var seeded struct {
	seed, state uint64
	turn        guintptr
	ready       [1 << 14]guintptr // wait for their turn
	n           int               // of ready
	processes   [3]struct {
		stopped bool
		held    gQueue // would be ready
		wall    int64  // by how many nanoseconds its wall clock is off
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

// SimStop has a process stand still while time passes, or go on.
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

// seededStatus follows whose turn it is.
func seededStatus(gp *g, status uint32) {
	switch {
	case status == _Grunning:
		seeded.turn.set(gp)
	case status == _Gdead, status == _Gwaiting && gp.waitreason.isIdleInSynctest():
		seeded.turn = 0
	}
}

// seededPut takes a goroutine that can run, if it has to wait for its turn.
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
		i := seededNext() % uint64(seeded.n)
		gp := seeded.ready[i].ptr()
		seeded.n--
		seeded.ready[i] = seeded.ready[seeded.n]
		p := &seeded.processes[gp.process]
		if !p.stopped {
			return gp
		}
		p.held.pushBack(gp)
		gp.bubble.changegstatus(gp, _Grunnable, _Gdead) // time does not wait for it
	}
	return nil
}
