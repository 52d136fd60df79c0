package lane

import (
	"errors"
	"net"

	"sheaf/engine/status"
	"sheaf/engine/wire"
	"sheaf/internal/base/system"
	"sheaf/tunnel"
)

// CauseOf classifies an error from the tunnel or from [Handshake].
func CauseOf(err error) status.Cause {
	if e, ok := errors.AsType[*wire.VersionError](err); ok {
		if e.IsOlderHere() {
			return status.CauseOlder
		}
		return status.CauseNewer
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return status.CauseName
	}
	if e, ok := errors.AsType[*tunnel.ResetError](err); ok && e.Remote && e.Reason == tunnel.ReasonSuperseded {
		return status.CauseReplaced
	}
	if d, ok := errors.AsType[*tunnel.Deferral](err); ok && d.Reason == tunnel.ReasonSuperseded {
		return status.CauseReplaced
	}

	for _, kind := range []struct {
		err   error
		cause status.Cause
	}{
		{tunnel.ReasonVersion, status.CauseVersion},
		{tunnel.ReasonDraining, status.CauseDrained},
		{tunnel.ReasonFull, status.CauseDeferred},
		{tunnel.ReasonUnhealthy, status.CauseDeferred},
		{tunnel.ErrWrongKey, status.CauseKey},
		{tunnel.ErrRefused, status.CauseRefused},
		{tunnel.ErrProtocol, status.CauseProtocol},
		{tunnel.ReasonLimit, status.CauseLimit},
		{wire.ErrHello, status.CauseProtocol},
		{ErrNoHello, status.CauseVersion},
		{system.ECONNREFUSED, status.CauseClosed},
		{system.ENETUNREACH, status.CauseRoute},
		{system.EHOSTUNREACH, status.CauseRoute},
	} {
		if errors.Is(err, kind.err) {
			return kind.cause
		}
	}
	return ""
}
