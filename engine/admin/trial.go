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

func tlsTrialHandler(g Controller) http.Handler {
	return query(func(r *http.Request) (status.Trial, error) {
		values := r.URL.Query()
		server, err := netip.ParseAddrPort(values.Get("server"))
		if err != nil {
			return status.Trial{}, err
		}
		var client netip.Addr
		if err := client.UnmarshalText([]byte(values.Get("client"))); err != nil {
			return status.Trial{}, err
		}
		return g.TryTLS(r.Context(), client, server, values.Get("name"))
	})
}
