package replay

import "time"

// checkpointEvery is far shorter than a scheduler's time slice, and far longer than a system call.
const checkpointEvery = 200 * time.Microsecond

// A cpuMeter measures the CPU time of encoding and decoding. One packet takes less time than a reading of the CPU
// clock, so the steps are timed by the wall clock, which also runs while the process waits for a CPU. At each
// checkpoint, the meter therefore limits the steps to the CPU time that the process has used since the previous one.
type cpuMeter struct {
	clock          func() time.Duration // clock returns the CPU time of the process.
	encode, decode time.Duration        // These are the wall times since the last checkpoint.

	checkedAt time.Time
	cpu       time.Duration // cpu is the reading at the last checkpoint.
}

func newCPUMeter(clock func() time.Duration) cpuMeter {
	return cpuMeter{clock: clock, checkedAt: time.Now(), cpu: clock()}
}

// checkpoint returns the CPU time of the steps since the last one.
func (m *cpuMeter) checkpoint(now time.Time) (encode, decode time.Duration) {
	m.checkedAt = now
	used := m.clock() - m.cpu
	if used == 0 { // Some systems advance the clock only every few milliseconds.
		return 0, 0
	}
	share := min(float64(used)/float64(max(m.encode+m.decode, 1)), 1)
	encode = time.Duration(share * float64(m.encode))
	decode = time.Duration(share * float64(m.decode))
	m.encode = 0
	m.decode = 0
	m.cpu += used
	return encode, decode
}

// countTime counts an encoding from start to middle, and a decoding from middle to end.
func (r *Replay) countTime(start, middle, end time.Time) {
	r.meter.encode += middle.Sub(start)
	r.meter.decode += end.Sub(middle)
	if end.Sub(r.meter.checkedAt) >= checkpointEvery {
		r.settleTime(end)
	}
}

// settleTime brings Encode and Decode up to date.
func (r *Replay) settleTime(now time.Time) {
	encode, decode := r.meter.checkpoint(now)
	r.Encode += encode
	r.Decode += decode
}
