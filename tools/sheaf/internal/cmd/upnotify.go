package cmd

import (
	"context"
	"log/slog"
	"net"
	"os"
	"strconv"
	"time"
)

// supervised tells the service manager, if one listens, that the gateway is ready, and keeps
// its watchdog quiet for as long as probe returns, until ctx ends (sd_notify(3)).
func supervised(ctx context.Context, probe func(), log *slog.Logger) {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return
	}
	keepNotifying(ctx, watchdogTimeout(), probe, func(state string) {
		c, err := net.Dial("unixgram", socket) // each time: a manager that was upgraded may have a new one
		if err == nil {
			_, err = c.Write([]byte(state))
			c.Close()
		}
		if err != nil {
			log.Warn("cannot notify the service manager", "state", state, "err", err)
		}
	})
}

// watchdogTimeout returns after what silence this process is ended, or 0 (sd_watchdog_enabled(3)).
func watchdogTimeout() time.Duration {
	if pid := os.Getenv("WATCHDOG_PID"); pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return 0
	}
	timeout, _ := time.ParseDuration(os.Getenv("WATCHDOG_USEC") + "us")
	return timeout
}

func keepNotifying(ctx context.Context, timeout time.Duration, probe func(), notify func(state string)) {
	notify("READY=1")
	for tick := time.Tick(timeout / 3); ; { // nil without a watchdog
		select {
		case <-ctx.Done():
			notify("STOPPING=1")
			return
		case <-tick:
			probe()
			notify("WATCHDOG=1")
		}
	}
}
