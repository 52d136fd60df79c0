// Package parallel runs replay's independent models on several cores. The caller always waits for them, so no
// goroutine outlives a call, and the models may read the caller's state.
package parallel

import (
	"runtime"
	"sync"
)

// Do calls job for each index below n, which must be small, and waits for all calls. If a job panics, Do panics with
// the same value. On a single core the jobs run in turn, which needs less memory.
func Do(n int, job func(i int)) {
	if runtime.GOMAXPROCS(0) == 1 {
		for i := range n {
			job(i)
		}
		return
	}

	var jobs sync.WaitGroup
	panics := make([]any, n)
	for i := range n {
		jobs.Go(func() {
			defer func() { panics[i] = recover() }()
			job(i)
		})
	}
	jobs.Wait()

	for _, v := range panics {
		if v != nil {
			panic(v)
		}
	}
}
