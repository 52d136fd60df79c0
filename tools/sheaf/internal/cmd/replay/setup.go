package replay

import (
	"fmt"
	"strings"

	"sheaf/internal/base/brokeraddr"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/forecast"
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

// setupAdvice recommends a set-up for a broker. b is nil if the input shows none, as a log does.
func setupAdvice(b *forecast.Broker) step {
	switch {
	case b == nil || !brokeraddr.IsRemote(b.Address.Addr()):
		return newStep("Next, choose a set-up in docs/getting-started.md. "+
			"If devices already dial your broker, begin on its host with:", initCommand)
	case brokeraddr.Provider(b.Name) != "":
		return cloudAdvice(b)
	case b.UsesTLS:
		return newStep("Next, adopt the broker with its certificate "+
			"(see docs/existing-fleet.md, or docs/cloud.md if it is not yours):",
			initCommand, adoptCommand(b)+" --certificate FILE --key FILE")
	}
	return newStep("Next, adopt the broker, so that the devices need no change (see docs/existing-fleet.md):",
		initCommand, adoptCommand(b))
}

func cloudAdvice(b *forecast.Broker) step {
	scheme := "mqtts"
	if b.Address.Port() == amqpsPort {
		scheme = "amqps"
	}
	text := fmt.Sprintf("Next, use the cloud set-up, because the broker belongs to %s (see docs/cloud.md):",
		brokeraddr.Provider(b.Name))
	return newStep(text, initCommand+" --broker "+display.ShellQuote(scheme+"://"+b.Name))
}

func adoptCommand(b *forecast.Broker) string {
	return "sudo sheaf set " + display.ShellQuote("adopt+="+b.Server())
}
