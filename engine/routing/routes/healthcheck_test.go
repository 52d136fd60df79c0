package routes

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestHealthVerdicts(t *testing.T) {
	// Each letter is one check of the second target: it accepts, refuses or times out.
	for script, want := range map[string]string{
		"aaa":        "0s true",
		"r":          "0s false",
		"arrarra":    "0s true",
		"arrr":       "0s true, 4s false",
		"atttt":      "0s true, 5s false",
		"raaraa":     "0s false",
		"raaarrraaa": "0s false, 4s true, 8s false, 12s true",
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			steps, began := strings.NewReader(script), time.Now()
			c := healthCheck{Targets: []string{"good", "scripted"}, Interval: 2 * time.Second, Timeout: time.Second}
			c.Dial = func(ctx context.Context, target string) (io.Closer, error) {
				if target == "good" {
					return io.NopCloser(nil), nil
				}
				switch step, err := steps.ReadByte(); {
				case err != nil:
					cancel()
				case step == 'a':
					return io.NopCloser(nil), nil
				case step == 't':
					<-ctx.Done()
				}
				return nil, io.ErrClosedPipe
			}
			var got []string
			c.Run(ctx, func(err error) { got = append(got, fmt.Sprint(time.Since(began), err == nil)) })
			if got := strings.Join(got, ", "); got != want {
				t.Errorf("%s: got %q, want %q", script, got, want)
			}
		})
	}
}
