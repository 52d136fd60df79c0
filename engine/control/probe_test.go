package control

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/split"
	"sheaf/netstack/link"
)

func TestSlowRequestLastsWhileTheGatewayResponds(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct {
		needs, suspendedAt, wantTime time.Duration
		want                         error
	}{
		"the longest drain": {split.MaxDrain, never, split.MaxDrain, nil},
		"at the limit":      {reloadTimeout - 1, never, reloadTimeout - 1, nil},
		"past the limit":    {reloadTimeout + 1, never, reloadTimeout, context.DeadlineExceeded},
		"suspended":         {never, 0, requestTimeout, errUnresponsive},
		"suspended later":   {never, time.Minute, time.Minute + requestTimeout, errUnresponsive},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			probe := func(ctx context.Context) {
				if time.Since(start) > c.suspendedAt {
					<-ctx.Done()
				}
			}
			err := whileResponsive(t.Context(), probe, func(ctx context.Context) error {
				select {
				case <-time.After(c.needs):
				case <-ctx.Done():
				}
				return context.Cause(ctx)
			})
			if took := time.Since(start); !errors.Is(err, c.want) || took != c.wantTime {
				t.Errorf("%s: %v after %v, want %v after %v", name, err, took, c.want, c.wantTime)
			}
		})
	}
}

// This hub finishes its drain only once the client has probed it.
func TestDrainIsASlowRequest(t *testing.T) {
	path := filepath.Join(t.TempDir(), "control")
	l, err := link.Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	probed, markProbed := context.WithCancel(t.Context())
	defer markProbed()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /", func(http.ResponseWriter, *http.Request) { markProbed() })
	mux.HandleFunc("PUT /draining", func(http.ResponseWriter, *http.Request) { <-probed.Done() })
	server := &http.Server{Handler: mux}
	defer server.Close()
	go func() { _ = server.Serve(l) }()

	if err := NewClient(path).SetDraining(t.Context(), true); err != nil {
		t.Error(err)
	}
}

func TestUnresponsiveGatewayIsNotCalledStopped(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errUnresponsive)
	err := NewClient("control").explain(ctx, ctx.Err())
	if !errors.Is(err, ErrControl) || !strings.Contains(err.Error(), "did not respond in time") {
		t.Error(err)
	}
}
