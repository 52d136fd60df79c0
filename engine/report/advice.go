package report

import (
	"sheaf/engine/fleet/settings"
	"sheaf/engine/lane/advice"
	"sheaf/engine/routing/peers"
	"sheaf/engine/status"
	"sheaf/internal/base/usertext"
	"sheaf/tunnel"
)

// addAdvice adds the advice and its commands to s.
func addAdvice(p *peers.Peer, s *status.Peer) {
	all := p.Lanes[tunnel.ClassMessages].Advisor.Advice(p.Clock.Now())
	all = append(all, p.Lanes[tunnel.ClassBulk].PortFinder.Advice()...)
	for _, a := range all {
		if commands := adviceCommands(&a, p.Name, p.Settings.Role(), p.Split.Active()); len(commands) > 0 {
			a.Commands = &commands
		}

		switch {
		case a.Setting != advice.ConfirmSetting:
			s.Advice = append(s.Advice, a)
		case p.LacksConfirmWindow():
			s.ConditionalAdvice = append(s.ConditionalAdvice, a)
		}
	}
}

// adviceCommands returns the commands that follow a piece of advice about the named peer.
func adviceCommands(a *status.Advice, name string, role settings.Role, inSplit bool) (commands []status.Command) {
	const enable = " split.enabled=true --reconnect"
	local := "sudo sheaf set --local"
	peer := "the peer"
	site := "sudo sheaf set --site " + usertext.ShellQuote(name)
	if role == settings.RoleHub {
		peer = "the hub"
	}
	switch window := " split.window=" + advice.Window.String(); {
	case a.Setting == "protocols":
		return protocolsCommands(a.Value, role, inSplit)
	case a.Setting == advice.ConfirmSetting:
		return []status.Command{{Line: site + " split.confirm_window=" + advice.ConfirmWindow.String()}}
	case a.Setting != "window" && a.Setting != "split":
		return nil
	case a.Setting == "split":
	case a.Where == "here":
		commands = append(commands, status.Command{Line: local + window})
	case role == settings.RoleSite && !inSplit:
		return []status.Command{{Line: site + window + enable}}
	case role == settings.RoleSite:
		commands = append(commands, status.Command{Line: site + window})
	default:
		commands = append(commands, status.Command{On: peer, Line: local + window})
	}
	switch {
	case inSplit:
		return commands
	case role == settings.RoleSite:
		return append(commands, status.Command{Line: site + enable})
	case role == settings.RoleHub:
		return append(commands, status.Command{
			On:   "the hub, with --site NAME for this site alone",
			Line: "sudo sheaf set" + enable,
		})
	}
	return append(commands, status.Command{On: peer, Line: local + " split.enabled=true"},
		status.Command{Line: local + enable})
}

// protocolsCommands returns the commands that add a binding at both ends of the link to a peer.
func protocolsCommands(binding string, role settings.Role, inSplit bool) []status.Command {
	fleet := "sudo sheaf set protocols=" + binding
	local := "sudo sheaf set --local protocols=" + binding
	var reconnect string
	if inSplit {
		reconnect = " --reconnect"
	}
	switch role {
	case settings.RoleSite:
		return []status.Command{{Line: fleet + reconnect}}
	case settings.RoleHub:
		return []status.Command{{On: "the hub", Line: fleet + reconnect}}
	}
	return []status.Command{{On: "the peer", Line: local}, {Line: local + reconnect}}
}
