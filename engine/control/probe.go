package control

import (
	"context"
	"errors"
	"net/http"
	"time"
)

// probeInterval is the pause before each probe. With probeTimeout, a suspended gateway is noticed as soon as
// by any other request.
const (
	probeInterval = time.Second
	probeTimeout  = requestTimeout - probeInterval
)

var errUnresponsive = errors.New("the gateway does not answer a probe")

// probe returns when the gateway has answered a request that needs none of its locks, or when ctx ends.
func (c *Client) probe(ctx context.Context) {
	_ = c.roundTrip(ctx, http.MethodGet, "/", nil, nil) // The gateway answers that it has no such route.
}

// whileResponsive runs a request for up to reloadTimeout. To tell a busy gateway from a suspended one, it
// cancels the request with the cause errUnresponsive if a probe does not return in time.
func whileResponsive(ctx context.Context, probe func(context.Context), request func(context.Context) error) error {
	ctx, stop := context.WithTimeout(ctx, reloadTimeout)
	defer stop()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(probeInterval):
			}
			timeout := time.AfterFunc(probeTimeout, func() { cancel(errUnresponsive) })
			probe(ctx)
			timeout.Stop()
		}
	}()
	return request(ctx)
}
