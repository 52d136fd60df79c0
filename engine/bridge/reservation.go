package bridge

import (
	"log/slog"
	"os"

	"sheaf/engine/bridge/portguard"
)

// A reservation keeps other users from answering mosquitto on the bridge's port. It stays in the kernel when the gateway
// stops, because mosquitto would then send its password and its queue to whoever listens there.
type reservation struct {
	log  *slog.Logger
	port uint16 // port is 0 if there is nothing to reserve.
	// isHeld is false if this gateway could not make the reservation. "sheaf bridge" may have made it instead.
	isHeld bool
}

// move reserves another port, or none if that is 0.
func (r *reservation) move(port uint16) {
	if port == r.port {
		return
	}
	if r.isHeld {
		_ = portguard.Release(r.port) // If the gateway has dropped its privileges, "sheaf bridge" does that.
	}
	r.port = port
	r.isHeld = false
	if port != 0 {
		r.note(portguard.Reserve(port, os.Geteuid()))
	}
}

// verify gives the reservation up if it would cut the bridge off. The gateway must be listening.
func (r *reservation) verify() {
	if r.isHeld {
		r.note(portguard.Verify(r.port))
	}
}

// renew makes the reservation again if a reload of the firewall has removed it.
func (r *reservation) renew() {
	if !r.isHeld {
		return
	}
	if isReserved, err := portguard.IsReserved(r.port); err == nil && !isReserved {
		r.note(portguard.Reserve(r.port, os.Geteuid()))
	}
}

func (r *reservation) note(err error) {
	r.isHeld = err == nil
	if err != nil {
		r.log.Info("the gateway cannot reserve the bridge's port for its user; doctor checks whether it is reserved",
			"port", r.port, "err", err)
	}
}
