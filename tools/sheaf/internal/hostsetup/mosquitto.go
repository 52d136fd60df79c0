package hostsetup

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"sheaf/internal/base/boundedfile"
	"sheaf/tools/sheaf/internal/display"
)

const (
	mosquittoMain      = "/etc/mosquitto/mosquitto.conf"
	mosquittoDir       = "/etc/mosquitto/conf.d"
	mosquittoFile      = mosquittoDir + "/sheaf.conf"
	mosquittoPasswords = "/etc/mosquitto/sheaf.passwd"
	maxMosquittoSize   = 1 << 20

	restartMosquitto = "service mosquitto restart"
	localClientsNote = "Local clients on this host will then need a password too"
)

// mosquittoRecipe returns the commands that add listeners with a password to a stock mosquitto.
//
// The password applies to the loopback listeners too. Before 2.1, only per_listener_settings could
// exempt them, and with it releases 2.0.12 to 2.0.22 discard the messages for offline clients.
func (h *Host) mosquittoRecipe(at []netip.AddrPort) []string {
	// The first listener line ends mosquitto's default, so the one for local clients is restated.
	lines := []string{fmt.Sprint("listener ", mqttPort, " 127.0.0.1")}
	if h.sysctl("net/ipv6/conf/lo/disable_ipv6") == "0" {
		lines = append(lines, fmt.Sprint("listener ", mqttPort, " ::1"))
	}
	for _, a := range at {
		lines = append(lines, fmt.Sprint("listener ", mqttPort, " ", a.Addr()))
	}
	lines = append(lines, "allow_anonymous false", "password_file "+mosquittoPasswords)
	return []string{
		fmt.Sprintf(`printf '%%s\n' '%s' | %s`, strings.Join(lines, "' '"), h.chain("tee "+mosquittoFile)),
		h.chain("touch "+mosquittoPasswords, "chown mosquitto: "+mosquittoPasswords, "chmod 600 "+mosquittoPasswords),
		// The prompt is on the last line, because it would read any further pasted lines.
		h.chain("mosquitto_passwd "+mosquittoPasswords+" site", restartMosquitto),
	}
}

// chain returns a line that runs commands as root until one of them fails.
func (h *Host) chain(commands ...string) string { return strings.Join(h.asRoot(commands...), " && ") }

// A mosquittoOption is one line of mosquitto's configuration.
type mosquittoOption struct{ file, name, value string }

func (o mosquittoOption) is(name, value string) bool { return o.name == name && o.value == value }

// parseMosquitto returns the options in the text of a file.
func parseMosquitto(file, text string) (options []mosquittoOption) {
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) > 0 && !strings.HasPrefix(words[0], "#") {
			options = append(options, mosquittoOption{file, words[0], strings.Join(words[1:], " ")})
		}
	}
	return options
}

// mosquittoOptions reads the main file, the directory of our recipes, and any other directory that
// the main file includes. After an error it returns the options of the files that it could read.
func (h *Host) mosquittoOptions() (options []mosquittoOption, err error) {
	note := func(failure error) {
		if err == nil && !errors.Is(failure, fs.ErrNotExist) {
			err = failure
		}
	}
	read := func(file string) {
		text, failure := boundedfile.Read(h.file(file), maxMosquittoSize)
		note(failure)
		options = append(options, parseMosquitto(file, string(text))...)
	}
	read(mosquittoMain)
	dirs := []string{mosquittoDir}
	for _, o := range options {
		if dir := path.Clean(o.value); o.name == "include_dir" && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	for _, dir := range dirs {
		files, failure := os.ReadDir(h.file(dir))
		note(failure)
		for _, f := range files {
			if path.Ext(f.Name()) == ".conf" {
				read(path.Join(dir, f.Name()))
			}
		}
	}
	return options, err
}

// These match the names of the options that our recipe would conflict with or override.
var (
	listenerOption = regexp.MustCompile(`^(listener|port|bind_address)$`)
	accessOption   = regexp.MustCompile(`^(per_listener_settings|allow_\w+|(password|acl|psk)_file|(auth_|global_)?plugin(_load)?|auto_id_prefix)$`)
)

// hasStockMosquitto reports whether mosquitto reads our file, and has no other settings for
// listeners or authentication.
func (h *Host) hasStockMosquitto() bool {
	options, err := h.mosquittoOptions()
	included := slices.ContainsFunc(options, func(o mosquittoOption) bool {
		return o.name == "include_dir" && path.Clean(o.value) == mosquittoDir
	})
	customised := slices.ContainsFunc(options, func(o mosquittoOption) bool {
		return o.file != mosquittoFile && (listenerOption.MatchString(o.name) || accessOption.MatchString(o.name))
	})
	return err == nil && included && !customised && h.has(mosquittoDir)
}

// HasMosquitto reports whether the host has mosquitto's configuration directory.
func (h *Host) HasMosquitto() bool { return h.has(path.Dir(mosquittoMain)) }

// A Hazard is a setting of the broker that loses acknowledged messages.
type Hazard struct{ Problem, Repair string }

// MosquittoHazards finds the harmful settings of the recipes that sheaf had up to release 0.3.0.
// It recognises them by their content, because users rename and edit the files. An error means
// that some file could not be checked.
func (h *Host) MosquittoHazards() (hazards []Hazard, err error) {
	options, err := h.mosquittoOptions()
	hasBridge := slices.ContainsFunc(options, func(o mosquittoOption) bool { return o.name == "connection" })
	hasRecipe := slices.ContainsFunc(options, func(o mosquittoOption) bool {
		return o.file == mosquittoFile || o.is("password_file", mosquittoPasswords)
	})
	for _, o := range options {
		switch {
		case hasRecipe && o.is("per_listener_settings", "true"):
			hazards = append(hazards, Hazard{
				Problem: o.file + ` has "per_listener_settings true", with which mosquitto 2.0.12 to 2.0.22 discards the messages for offline clients`,
				Repair:  h.listenerRepair(o.file, options),
			})
		case hasBridge && o.is("queue_qos0_messages", "true"):
			remove := "sed -i '/^[[:space:]]*queue_qos0_messages/d' " + display.ShellQuote(o.file)
			hazards = append(hazards, Hazard{
				Problem: o.file + ` has "queue_qos0_messages true", with which a bridge loses acknowledged QoS 1 messages and its queue has no limit`,
				Repair:  "while the bridge is connected, run: " + h.chain(remove, restartMosquitto),
			})
		}
	}
	return hazards, err
}

// listenerRepair says how to do without per_listener_settings in a file. The access options then
// apply to every listener, so it gives a command only if all of them come from the recipe.
func (h *Host) listenerRepair(file string, options []mosquittoOption) string {
	customised := slices.ContainsFunc(options, func(o mosquittoOption) bool {
		fromRecipe := o.name == "per_listener_settings" || o.name == "allow_anonymous" || o.is("password_file", mosquittoPasswords)
		return accessOption.MatchString(o.name) && !(fromRecipe && o.file == file)
	})
	if customised || !slices.Contains(options, mosquittoOption{file, "password_file", mosquittoPasswords}) {
		return `remove that line, keep one "allow_anonymous false" and one "password_file" for all listeners, and restart mosquitto. ` + localClientsNote
	}
	edit := fmt.Sprintf(`sed -i -E -e '1i allow_anonymous false' -e '1i password_file %s' -e '/^[[:space:]]*(per_listener_settings|allow_anonymous|password_file)/d' %s`,
		mosquittoPasswords, display.ShellQuote(file))
	return "give the local clients on this host a password, which they will need too, and run: " + h.chain(edit, restartMosquitto)
}
