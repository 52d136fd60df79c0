package admin

import (
	"net/http"
	"net/netip"

	"sheaf/engine/status"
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
