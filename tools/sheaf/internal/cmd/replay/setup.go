package replay

import (
	"fmt"

	"sheaf/internal/base/brokeraddr"
	"sheaf/tools/sheaf/internal/forecast"
)

const (
	initCommand = "sudo sheaf init --metered --endpoint PUBLIC_NAME"
	amqpsPort   = 5671
)

// setupAdvice returns the lines that recommend a set-up for a broker. b is nil if the input shows none, as a log does.
func setupAdvice(b *forecast.Broker) string {
	switch {
	case b == nil || !brokeraddr.IsRemote(b.Address.Addr()):
		return "Next, choose a set-up in docs/getting-started.md. If devices already dial your broker, begin on its host with:\n  " +
			initCommand
	case brokeraddr.Provider(b.Name) != "":
		return cloudAdvice(b)
	case b.UsesTLS:
		return "Next, adopt the broker with its certificate (see docs/existing-fleet.md, or docs/cloud.md if it is not yours):\n" +
			adoptCommands(b) + " --certificate FILE --key FILE"
	}
	return "Next, adopt the broker, so that the devices need no change (see docs/existing-fleet.md):\n" +
		adoptCommands(b)
}

func cloudAdvice(b *forecast.Broker) string {
	scheme := "mqtts"
	if b.Address.Port() == amqpsPort {
		scheme = "amqps"
	}
	return fmt.Sprintf(
		"Next, use the cloud set-up, because the broker belongs to %s (see docs/cloud.md):\n  %s --broker %s://%s",
		brokeraddr.Provider(b.Name), initCommand, scheme, b.Name)
}

func adoptCommands(b *forecast.Broker) string {
	setting := "adopt+=" + b.Server()
	if b.Name == "" && b.Address.Addr().Is6() { // A shell would expand the brackets.
		setting = "'" + setting + "'"
	}
	return fmt.Sprintf("  %s\n  sudo sheaf set %s", initCommand, setting)
}
