package tlsterm

import (
	"errors"

	"sheaf/engine/status/waycount"
	"sheaf/engine/ways"
	"sheaf/internal/base/advice"
)

// A resetPolicy says when the hub resets a connection that has taken a more expensive way, so that the device tries
// again.
type resetPolicy uint8

const (
	// neverReset is for a reason that lies in the device's ClientHello, or that lasts as long as the connection.
	neverReset resetPolicy = iota
	// resetAfterPause is for a reason that may end without the hub's knowledge, so that
	// only a new connection can show it.
	resetAfterPause
	// The remaining policies wait until the hub knows that the reason has ended.
	awaitsFiles
	awaitsSigning
	awaitsBroker
	awaitsProof
)

// A reason says why a connection has not taken the cheapest way. Its text is a clause that can follow "because".
type reason struct {
	text   string
	cure   advice.Text
	policy resetPolicy
	// isIntended is set if the reason is no fault, for example because the operator has configured it.
	isIntended bool
}

func (r *reason) Error() string { return r.text }

var (
	reconnect   = advice.Here("sheaf set --reconnect")
	cureByTrial = advice.Textf(`the devices try a cheaper way by themselves after a pause, or at once after "%s"`,
		reconnect)
)

const (
	cureByCA     = "adopt the server again with --client-ca and --client-ca-key; see docs/tls.md"
	cureByReload = "after a renewal, reload the broker"
	cureByClient = "change the TLS settings of these devices; see docs/tls.md"
)

// These reasons say why a connection stays encrypted.
var (
	errUnreadable = &reason{
		text: "the hub cannot read its certificate", policy: awaitsFiles,
		cure: advice.Textf(`correct the files that "%s" names, or adopt the server again with --certificate and --key`,
			advice.Here("sheaf doctor")),
	}
	errExpired = &reason{
		text: "the hub's certificate has expired", policy: awaitsFiles,
		cure: advice.Plain("renew the certificate, and check the hub's clock"),
	}
	errOtherCertificate = &reason{
		text: "the broker presents another certificate than the hub has", policy: awaitsBroker,
		cure: advice.Plain(cureByReload +
			"; otherwise adopt the server again with the certificate and key that the broker presents to these devices"),
	}
	errAsksForCertificate = &reason{
		text: "the broker requires client certificates", policy: awaitsBroker, cure: advice.Plain(cureByCA),
	}
	errHasCertificate = &reason{
		text:   "the device presents a client certificate, and the hub has no CA to copy it with",
		policy: resetAfterPause,
		cure:   advice.Plain(cureByCA),
	}
	errNoCopy = &reason{
		text: "the hub cannot copy the device's certificate", policy: resetAfterPause,
		cure: advice.Textf(
			`the hub's log says why; give the device a valid certificate from the client CA, and run "%s"`,
			reconnect),
	}
	errCopyRefused = &reason{
		text: "the device's certificate was out of date, or the broker has refused its copy", policy: resetAfterPause,
		cure: advice.Plain(
			"if that lasts, check the hub's clock, and that the broker identifies a certificate by its name and not by its hash"),
	}
	errStaples = &reason{
		text: "the broker staples an OCSP answer, which the device asks for", policy: awaitsBroker,
		cure: advice.Plain("turn OCSP stapling off at the broker, unless the devices require it"),
	}
	errOtherName = &reason{
		text: "the device asks for another server name", policy: awaitsFiles,
		cure: advice.Plain("if that name is the broker's, add it to the certificate"),
	}
	errNoCommonSuite = &reason{
		text: "the device shares no TLS version, cipher suite or signature scheme with the hub",
		cure: advice.Plain(cureByClient),
	}
	errBrokerHandshake = &reason{
		text:   "the hub's first handshake with the broker has failed",
		policy: resetAfterPause,
		cure:   cureByTrial,
	}
	errForbidden = &reason{
		text:   "the server answers the device's WebSocket upgrade with HTTP 403 if a gateway ends its TLS",
		policy: resetAfterPause,
		cure:   advice.Textf("%s; %s", advice.Plain(waycount.AdmitAddress), cureByTrial),
	}
	errFailsDecrypted = &reason{
		text:   "a client at the device's address is not seen to use its connection if a gateway ends its TLS",
		policy: resetAfterPause,
		cure: advice.Textf("if that client is a health check, make it log in and send a DISCONNECT, or give it an address of its own; %s",
			cureByTrial),
	}
)

// These reasons say why the hub, and not the site, terminates a connection's TLS.
var (
	errPacketMode = &reason{
		text: "the connection uses packet mode", isIntended: true,
		cure: advice.Plain("turn on split mode; see docs/lower-the-bill.md"),
	}
	// ErrSigningOff is the result of [Device.CheckSigning] if the operator has turned signing off.
	ErrSigningOff error = &reason{
		text: "sign = false is set in [[adoption]]", policy: awaitsSigning, isIntended: true,
		cure: advice.Plain(`repeat the "sheaf set" command that adopted the server, with --unset sign`),
	}
	errFurtherNames = &reason{
		policy: awaitsSigning,
		cure:   advice.Plain(`use a certificate that has only the adopted name, or repeat the "sheaf set" command that adopted the server, with sign=true; see SECURITY.md`),
	}
	errUnproved = &reason{
		text: "the hub has yet to see the device prove its client certificate", policy: awaitsProof, isIntended: true,
		cure: advice.Plain("the device moves to its site within a minute"),
	}
	errLongChain = &reason{
		text: "the broker's chain is too long to send to a site",
		cure: advice.Plain("give the broker a shorter chain"),
	}
	errNeedsRetry = &reason{
		text: "the device's first key share does not fit, so it needs a HelloRetryRequest",
		cure: advice.Plain(cureByClient),
	}
	errNotAsked = &reason{
		text:   "the site has no memory for it, or cannot answer the device at once",
		policy: resetAfterPause,
		cure:   cureByTrial,
	}
	errSignatureLimit = &reason{
		text:   "the site has reached its limit of signatures",
		policy: resetAfterPause,
		cure:   cureByTrial,
	}
)

// A signingError wraps an error of [Device.CheckSigning]. That error is either a [reason], or names the further
// hosts for which the certificate is valid.
type signingError struct{ error }

func (e signingError) Unwrap() []error { return []error{e.error, errFurtherNames} }

// errBadHello stands for every error without a reason.
var errBadHello = &reason{cure: advice.Plain(cureByClient)}

// reasonOf returns the reason that an error wraps. An error without one is a fault in what the device has sent.
func reasonOf(why error) *reason {
	if r, ok := errors.AsType[*reason](why); ok {
		return r
	}
	return errBadHello
}

// A placement is the way that a connection has taken, together with the reason.
type placement struct {
	way    ways.Way
	why    string
	reason *reason
}

// noReason is the reason of the cheapest way.
var noReason = new(reason)

// placementOf returns a connection's placement. why is nil for the cheapest way.
func placementOf(way ways.Way, why error) placement {
	if why == nil {
		return placement{way: way, reason: noReason}
	}
	return placement{way: way, why: why.Error(), reason: reasonOf(why)}
}
