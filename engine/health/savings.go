package health

import (
	"cmp"
	"fmt"
	"time"

	"sheaf/engine/fleet/settings"
	observed "sheaf/engine/lane/advice"
	"sheaf/engine/observe"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/usertext"
)

const (
	// minBytes is how much traffic a "yes" needs, and how much extra cost a "no" needs. The first
	// messages have nothing to be compared with, so a "no" also waits for minPeriod.
	minBytes  = 10_000
	minPeriod = time.Minute
	// tolerance is the extra cost that is no problem. It covers the tunnel's headers on incompressible
	// transfers, and the error of the estimate.
	tolerance = 0.1
	// TLS is worth a mention if its data is one in cipherShare of the link's bytes. It gets a "no" if the link also
	// carries more than one in littleSaving of the bytes without sheaf.
	cipherShare  = 4
	littleSaving = 2
)

// Savings is the evidence on whether the link carries less than it would without sheaf.
type Savings struct {
	observe.Period
	Peer string
	Role settings.Role
	TLS  TLSServer
	// Ways counts the devices of a site that has adopted servers.
	Ways []status.WayCount
}

// A TLSServer is the server with the most data that stays encrypted.
type TLSServer struct {
	observed.Ciphertext
	// Adopted is the hub's name for the server if it has adopted it, and HasKeys is set if it should decrypt that.
	Adopted string
	HasKeys bool
	// IsRouted is set if the server is in a peer's subnets.
	IsRouted bool
	// IsPassthrough is set if the gateways are meant to leave the server's TLS encrypted.
	IsPassthrough bool
}

// judgeBytes returns the verdict on the link's bytes. Keepalives alone never cause a "no",
// because an idle site has nothing to save.
func (e Savings) judgeBytes() []status.Verdict {
	const carried = "in the last %s the link carried %.3g%% of the bytes that it would without sheaf"
	a := answers{question: status.QuestionSavings}
	plain := float64(e.Plain)
	link := float64(e.Link)
	extra := link - float64(e.Keepalives) - plain
	encrypted := min(e.Encrypted, e.TLS.Unbroken)
	isEncrypted := encrypted >= minBytes && cipherShare*encrypted >= e.Link && e.Plain > 0
	switch {
	case isEncrypted && e.TLS.IsPassthrough && link <= (1+tolerance)*plain:
		answer := status.AnswerUnknown
		if link < plain {
			answer = status.AnswerYes
		}
		return a.otherwise(answer, carried+"; TLS to %v is passed through, which saves nothing (docs/cloud.md)",
			duration(e.Length), 100*link/plain, e.TLS.Server)
	case isEncrypted && e.TLS.IsPassthrough:
		a.no(fixf(`see "Other services" in docs/cloud.md`),
			"TLS to %v is passed through, which adds the tunnel's cost: "+carried,
			e.TLS.Server, duration(e.Length), 100*link/plain)
	case isEncrypted && littleSaving*link > plain:
		a.no(e.decryption(), "TLS to %v is not decrypted, so its messages cannot be compressed: "+carried,
			e.TLS.Server, duration(e.Length), 100*link/plain)
	case isEncrypted:
		return a.otherwise(status.AnswerYes, carried+"; decrypting TLS to %v would save more (docs/tls.md)",
			duration(e.Length), 100*link/plain, e.TLS.Server)
	case plain >= minBytes && link < plain:
		return a.otherwise(status.AnswerYes, carried, duration(e.Length), 100*link/plain)
	case plain >= minBytes && link <= (1+tolerance)*plain:
		return a.otherwise(status.AnswerUnknown, "too close to tell: "+carried, duration(e.Length), 100*link/plain)
	case plain > 0 && e.Busiest.IsValid() && e.Length >= minPeriod && extra >= max(minBytes, tolerance*plain):
		a.no(fixf(`see the advice of "%s" and docs/lower-the-bill.md, or route that server outside the tunnel`,
			advice.Here("sheaf status")),
			"the link costs more than without sheaf: %.0f kB instead of %.0f kB in the last %s; the server with the most packets is %s",
			link/1000, plain/1000, duration(e.Length), service(e.Busiest))
	}
	return a.otherwise(status.AnswerUnknown, "not enough traffic yet")
}

// decryption returns the fix for TLS that is not decrypted.
func (e Savings) decryption() remedy {
	const (
		others = "docs/cloud.md has the set-up for a managed broker, and docs/tls.md for pre-shared keys; for any other broker, "
		files  = " --certificate FILE --key FILE"
	)
	t := e.TLS
	isAtHub := (e.Role == settings.RoleSite && t.IsHere && !t.IsRouted) || (e.Role == settings.RoleHub && !t.IsHere)
	switch {
	case t.HasKeys:
		return fixf(`"%s" shows why the records stay encrypted; see docs/reference/monitoring.md`,
			advice.Here("sheaf status --verbose"))
	case !isAtHub:
		return plain("give the gateways the session keys, or let one terminate TLS; see docs/tls.md")
	case e.Role == settings.RoleSite:
		adopt := usertext.ShellQuote("adopt+=" + cmp.Or(t.Adopted, t.Server.String()))
		return plain(others + "run with the files of its own certificate").
			run("sudo sheaf set --site " + usertext.ShellQuote(e.Peer) + " " + adopt + files)
	}
	server := t.Server.String()
	if !t.IsRouted { // Only the hub knows the name by which it has adopted the server.
		server = fmt.Sprint("HOST:", t.Server.Port())
	}
	return fixf(others+
		"run on the hub, with the files of its own certificate, and with --site NAME for this site alone: %s",
		advice.On("the hub", "sudo sheaf set "+usertext.ShellQuote("adopt+="+server)+files))
}
