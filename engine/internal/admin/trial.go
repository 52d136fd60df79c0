package admin

import (
	"context"
	"net/http"
	"net/netip"
	"net/url"

	"sheaf/engine/internal/status"
)

func trialHandler(g Controller) http.Handler {
	return query(func(r *http.Request) (status.Trial, error) {
		server, err := netip.ParseAddrPort(r.URL.Query().Get("server"))
		if err != nil {
			return status.Trial{}, err
		}
		return g.Try(r.Context(), server), nil
	})
}

// Try makes the gateway test the path to a TCP server. On a slow link this can take minutes.
func (c *Client) Try(ctx context.Context, server netip.AddrPort) (t status.Trial, err error) {
	return t, c.roundTrip(ctx, http.MethodPost, "/try?server="+url.QueryEscape(server.String()), nil, &t)
}
