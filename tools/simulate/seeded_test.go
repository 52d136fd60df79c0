//go:build linux && seeded

package simulate

import "runtime"

func init() { sched = &scheduler{runtime.SimSeed, runtime.SimEnter, runtime.SimJump, runtime.SimStop} }
