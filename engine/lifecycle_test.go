package engine

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestStopGoesOnWithoutAStepThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stuck := make(chan struct{})
		defer close(stuck)
		stop := shutdown{log: slog.New(slog.DiscardHandler)}
		if !stop.step("slow", func() { time.Sleep(stepTimeout - time.Nanosecond) }) || stop.err != nil {
			t.Fatalf("a step within its time is left behind: %v", stop.err)
		}
		began := time.Now()
		stop.step("first", func() { <-stuck })
		released := false
		resources := closers{
			func() error {
				released = true
				return nil
			},
			func() error {
				<-stuck
				return nil
			},
		}
		if err := resources.close(&stop); err != nil || !released {
			t.Errorf("the resource behind a stuck one is released: %v, with %v", released, err)
		}
		if took := time.Since(began); took != stepTimeout+lateStepTimeout || !strings.HasPrefix(stop.err.Error(), "first ") {
			t.Errorf("two stuck steps take %v, and the error is %v", took, stop.err)
		}
	})
}
