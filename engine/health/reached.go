package health

import (
	"slices"

	"sheaf/engine/observe"
	"sheaf/engine/observe/logins"
	"sheaf/engine/status"
)

// Reached returns a client that has got through to its server and is not known to have failed since, or nil. It prefers
// one whose login was accepted.
func (e Reachability) Reached() *status.Client {
	for _, c := range e.Logins.Clients {
		if c.Result == logins.Accepted && e.mayBeIn(c) {
			return &status.Client{
				Address:   c.Address,
				Server:    c.Server,
				Login:     status.LoginAccepted,
				Age:       e.Now - c.At,
				Connected: c.IsConnected,
			}
		}
	}
	for _, c := range e.Logins.Clients {
		if c.Result == logins.Unseen && e.mayBeIn(c) {
			return &status.Client{Address: c.Address, Server: c.Server, Login: status.LoginUnseen, Age: e.Now - c.At}
		}
	}
	i := slices.IndexFunc(e.Attempts, func(a observe.Attempt) bool {
		return isClientSuccess(a) && !e.isFollowed(a) &&
			!e.isLockedOut(a.Client, a.Server) && !e.hasFailedSince(a.Server, a.At)
	})
	if i < 0 {
		return nil
	}
	a := e.Attempts[i]
	return &status.Client{Address: a.Client, Server: a.Server, Login: status.LoginUnseen, Age: e.Now - a.At}
}
