package lifecycle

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
		stop := Shutdown{Log: slog.New(slog.DiscardHandler)}
		if !stop.Step("slow", func() { time.Sleep(StepTimeout - time.Nanosecond) }) || stop.Err != nil {
			t.Fatalf("a step within its time is left behind: %v", stop.Err)
		}
		began := time.Now()
		stop.Step("first", func() { <-stuck })
		released := false
		resources := Closers{
			func() error {
				released = true
				return nil
			},
			func() error {
				<-stuck
				return nil
			},
		}
		if err := resources.Close(&stop); err != nil || !released {
			t.Errorf("the resource behind a stuck one is released: %v, with %v", released, err)
		}
		if took := time.Since(began); took != StepTimeout+lateStepTimeout || !strings.HasPrefix(stop.Err.Error(), "first ") {
			t.Errorf("two stuck steps take %v, and the error is %v", took, stop.Err)
		}
	})
}
