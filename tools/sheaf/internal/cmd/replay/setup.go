package replay

import (
	"fmt"
	"slices"
	"strings"

	"sheaf/internal/base/brokeraddr"
	"sheaf/tools/replay/forecast"
	"sheaf/tools/sheaf/internal/base/display"
)

const (
	initCommand = "sudo sheaf init --metered --endpoint PUBLIC_NAME"
	amqpsPort   = 5671
)

// A step is something that the report advises the user to do.
type step struct {
	text string
	// commands follow the text, each on a line of its own.
	commands []string
	// quoted is a command within the text, or "". The page repeats it in a block.
	quoted string
}

func newStep(text string, commands ...string) step { return step{text: text, commands: commands} }

// String returns the step's lines in the text report.
func (s step) String() string { return strings.Join(append([]string{s.text}, s.commands...), "\n  ") }

// setupAdvice recommends a set-up for the servers to adopt, and for those that need a route. A log shows neither.
func (v *verdict) setupAdvice() step {
	adopted := slices.Concat(v.brokers, v.others)
	kind := "broker"
	if len(v.others) > 0 {
		kind = "server"
	}
	s := adoptionAdvice(adopted, kind)
	if len(v.routes) == 0 {
		return s
	}

	if len(adopted) == 0 {
		s.text = "Next, route the traffic through the tunnel (see docs/getting-started.md):"
	}
	// A route takes every port of an address, so the hub must permit them all.
	var addresses []string
	for _, a := range v.routes {
		addresses = append(addresses, a.String())
	}
	s.commands = append(s.commands, "sudo sheaf set "+display.ShellQuote("reach+="+strings.Join(addresses, ",")))
	return s
}

// adoptionAdvice is setupAdvice without the routes. kind is what its text calls the brokers.
func adoptionAdvice(brokers []forecast.Broker, kind string) step {
	if len(brokers) == 0 || !brokeraddr.IsRemote(brokers[0].Address.Addr()) {
		return newStep("Next, choose a set-up in docs/getting-started.md. "+
			"If devices already dial your broker, begin on its host with:", initCommand)
	}

	commands := []string{initCommand}
	var clouds []string
	needsCertificate := false
	for _, b := range brokers {
		adopt := "sudo sheaf set " + display.ShellQuote("adopt+="+b.Server())
		switch {
		case !brokeraddr.IsRemote(b.Address.Addr()):
		case brokeraddr.Provider(b.Name) != "":
			clouds = append(clouds, cloudURL(b))
		case b.UsesTLS:
			needsCertificate = true
			commands = append(commands, adopt+" --certificate FILE --key FILE")
		default:
			commands = append(commands, adopt)
		}
	}
	if len(clouds) > 0 {
		slices.Sort(clouds) // One broker may have several ports.
		commands[0] += " --broker " + display.ShellQuote(strings.Join(slices.Compact(clouds), ","))
	}

	subject := "the " + kind
	if len(brokers) > 1 {
		subject = "each " + kind
	}
	text := fmt.Sprintf("Next, adopt %s, so that the devices need no change (see docs/existing-fleet.md):", subject)
	switch provider := brokeraddr.Provider(brokers[0].Name); {
	case provider != "":
		text = fmt.Sprintf("Next, use the cloud set-up, because the broker belongs to %s (see docs/cloud.md):", provider)
	case needsCertificate:
		text = fmt.Sprintf(
			"Next, adopt %s with its certificate (see docs/existing-fleet.md, or docs/cloud.md if it is not yours):", subject)
	}
	return newStep(text, commands...)
}

// cloudURL returns what init --broker takes for a provider's broker.
func cloudURL(b forecast.Broker) string {
	if b.Address.Port() == amqpsPort {
		return "amqps://" + b.Name
	}
	return "mqtts://" + b.Name
}
