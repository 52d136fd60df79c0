package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net"
	"net/http"
	"net/netip"
	"syscall"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/controlpath"
	"sheaf/netstack/link"
)

// maxRequest limits the body of a control request, in bytes. A longer request is refused.
const maxRequest = 4 << 10

// Controller is the gateway as the owner of the control socket sees it.
type Controller interface {
	Reporter
	// EachPeer is like Peers, but takes the snapshots as they are needed.
	EachPeer(status.Selection) (iter.Seq[status.Peer], error)
	Ping(ctx context.Context, peer string) (status.Ping, error)
	Try(ctx context.Context, server netip.AddrPort) status.Trial
	TryTLS(ctx context.Context, client netip.Addr, server netip.AddrPort, serverName string) (status.Trial, error)
	// RefreshNames has the gateway look up its peers' names again, if its budget allows.
	RefreshNames()
	SetDraining(bool) error
	Reread() (status.Reload, error)
	// Refresh is like Reread, but does not undo AddPort and DelPort.
	Refresh() (status.Reload, error)
	// Settings and Reconnect are about one peer, or about all if the name is empty.
	Settings(peer string) (status.SettingList, error)
	Reconnect(ctx context.Context, peer string) (status.Reconnection, error)
	// SyncPeer applies a peer's file, or its absence, and reports whether the peer then exists.
	SyncPeer(name string) (present bool, err error)
	// RemovedPeers returns a row for each former peer that still has a bill.
	RemovedPeers() []status.PeerSummary

	// InspectRoutes returns the routes, with any fault that the host's routing table shows.
	InspectRoutes() []status.Route
	AddRoute(status.Route) error
	DelRoute(status.Route) error
	RefusedSubnets() []status.RefusedSubnet
	ReleaseSubnet(netip.Prefix) error

	Ports() ([]status.Port, error)
	AddPort(config.VMPort) error
	DelPort(name string) error
}

// IsStorageFault reports whether [Listen] failed because the control socket's file system is
// read-only or full. A gateway then runs without the socket.
func IsStorageFault(err error) bool {
	return errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.ENOSPC)
}

// listenControl opens the control socket with mode 0600. It replaces a socket that a dead gateway
// left behind, but not one that still accepts connections.
func listenControl(path string) (net.Listener, error) {
	if err := controlpath.MakeDir(config.DefaultControlPath(), path); err != nil {
		return nil, fmt.Errorf("%w: %w", controlpath.ErrControl, err)
	}
	l, err := link.Listen(path)
	switch {
	case errors.Is(err, link.ErrInUse):
		return nil, fmt.Errorf("%w %s: another gateway is running; stop it, or set control to another path",
			controlpath.ErrControl, path)
	case errors.Is(err, link.ErrOccupied):
		return nil, fmt.Errorf("%w %s: the path exists and is not a socket", controlpath.ErrControl, path)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", controlpath.ErrControl, err)
	}
	return controlpath.OwnerListener{UnixListener: l}, nil
}

func controlHandler(g Controller, file string) http.Handler {
	mux := http.NewServeMux()
	mux.Handle(controlpath.IdentityRequest, query(func(*http.Request) (controlpath.Identity, error) {
		return controlpath.Identity{File: file, Fingerprint: g.Overview().Fingerprint}, nil
	}))
	mux.Handle("GET /status", statusHandler(g))
	mux.Handle("GET /peers", query(func(r *http.Request) (status.PeerList, error) {
		q, err := status.ParsePeerQuery(r.URL.Query())
		if err != nil {
			return status.PeerList{}, err
		}
		g.FindBypass()
		rows := g.PeerSummaries()
		if q.Removed {
			rows = append(rows, g.RemovedPeers()...)
		}
		list := q.Apply(rows, time.Now())
		overview := g.Overview()
		list.Bills = overview.Bills
		list.OtherReplicas = overview.OtherReplicas
		return list, nil
	}))
	mux.Handle("POST /peers/sync", query(func(r *http.Request) (bool, error) {
		return g.SyncPeer(r.URL.Query().Get("peer"))
	}))
	mux.Handle("POST /ping", query(func(r *http.Request) (status.Ping, error) {
		return g.Ping(r.Context(), r.URL.Query().Get("peer"))
	}))
	mux.Handle("POST /reload", query(func(r *http.Request) (status.Reload, error) {
		if r.URL.Query().Has("keep_ports") {
			return g.Refresh()
		}
		return g.Reread()
	}))
	mux.Handle("GET /settings", query(func(r *http.Request) (status.SettingList, error) {
		return g.Settings(r.URL.Query().Get("peer"))
	}))
	mux.Handle("POST /reconnect", query(func(r *http.Request) (status.Reconnection, error) {
		return g.Reconnect(r.Context(), r.URL.Query().Get("peer"))
	}))
	mux.Handle("PUT /draining", command(g.SetDraining))
	mux.Handle("POST /try", trialHandler(g))
	mux.Handle("POST /try/tls", tlsTrialHandler(g))
	mux.Handle("GET /routes", query(func(*http.Request) ([]status.Route, error) { return g.InspectRoutes(), nil }))
	mux.Handle("PUT /routes", command(g.AddRoute))
	mux.Handle("DELETE /routes", command(g.DelRoute))
	mux.Handle("GET /refused", query(func(*http.Request) ([]status.RefusedSubnet, error) {
		return g.RefusedSubnets(), nil
	}))
	mux.Handle("DELETE /refused", command(g.ReleaseSubnet))
	mux.Handle("GET /ports", query(func(*http.Request) ([]status.Port, error) { return g.Ports() }))
	mux.Handle("PUT /ports", command(g.AddPort))
	mux.Handle("DELETE /ports", command(func(p config.VMPort) error { return g.DelPort(p.Name) }))
	return mux
}

// refuse responds with an error, and with the commands that it suggests.
func refuse(w http.ResponseWriter, err error) {
	if commands := advice.Of(err).Commands; commands != nil {
		list, _ := json.Marshal(commands) // Strings always have an encoding.
		w.Header().Set(advice.Header, string(list))
	}
	http.Error(w, err.Error(), http.StatusBadRequest)
}

// query returns a handler that responds with the result of get as JSON.
func query[T any](get func(*http.Request) (T, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		result, err := get(r)
		if err != nil {
			refuse(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(result)
	}
}

// command returns a handler that passes the request's JSON body to apply.
func command[T any](apply func(T) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var arg T
		dec := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest))
		dec.DisallowUnknownFields()
		err := dec.Decode(&arg)
		if err == nil {
			err = apply(arg)
		}
		if err != nil {
			refuse(w, err)
		}
	}
}
