package cmd

import (
	"context"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchdogHearsOnlyOfAGatewayThatAnswers(t *testing.T) {
	for timeout, want := range map[time.Duration]string{0: "READY=1 ", 30 * time.Second: "READY=1 WATCHDOG=1 WATCHDOG=1 "} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			answers, said := make(chan bool, 2), ""
			answers <- true
			answers <- true
			go keepNotifying(ctx, timeout, func() { <-answers }, func(s string) { said += s + " " })
			for _, wait := range []time.Duration{20 * time.Second, time.Hour} {
				synctest.Sleep(wait)
				if said != want {
					t.Errorf("timeout %v, after %v: %q, want %q", timeout, wait, said, want)
				}
			}
			cancel()
			close(answers)
		})
	}
}

func TestWatchdogTimeout(t *testing.T) {
	me := strconv.Itoa(os.Getpid())
	for env, want := range map[[2]string]time.Duration{{"", ""}: 0, {"2000000", ""}: 2 * time.Second, {"2000000", me}: 2 * time.Second, {"2000000", me + "0"}: 0, {"soon", me}: 0} {
		t.Setenv("WATCHDOG_USEC", env[0])
		t.Setenv("WATCHDOG_PID", env[1])
		if got := watchdogTimeout(); got != want {
			t.Errorf("%q: %v, want %v", env, got, want)
		}
	}
}
