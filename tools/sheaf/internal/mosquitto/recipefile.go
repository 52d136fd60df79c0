package mosquitto

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"sheaf/engine/bridge"
	"sheaf/internal/base/lazyregexp"
	"sheaf/internal/base/mqttpacket"
)

// This file writes a recipe as a file of mosquitto, and reads it back.

const (
	// recipeVersion is the version of the file's format. Version 1 has a subset of its lines.
	recipeVersion = 2
	// retiredEnding makes the line of a filter match nothing at the site.
	// mosquitto unsubscribes from what only goes out.
	retiredEnding  = ` out 0 sheaf/retired/ ""`
	renamedEnding  = ` out 1 "" ` + CopyPrefix
	refusedMQTT5   = "# Refused: MQTT 5\n"
	refusedState   = "# Refused: the state\n"
	getsDuplicates = "# Duplicates: one copy for each filter\n"
)

var (
	recipeHeader = lazyregexp.New(`^# Written by "sheaf bridge" \(version (\d+), checksum (\w+)\)\.\n`)
	recipeSite   = lazyregexp.New(`(?m)^# Site: (.*)`)
	recipeBroker = lazyregexp.New(`(?m)^# Broker: (.*)`)
)

// A recipeText collects the lines of a recipe.
type recipeText struct {
	strings.Builder
	own Options
}

func (t *recipeText) line(format string, args ...any) { fmt.Fprintf(t, format+"\n", args...) }

// global writes an option for the whole broker, unless another file has it.
func (t *recipeText) global(name, value string) {
	if t.own.Has(name) {
		t.line("# Another file sets %s.", name)
	} else {
		t.line("%s %s", name, value)
	}
}

// Render returns the file for a recipe that has passed [Recipe.Check].
func (r Recipe) Render(s Setting) string {
	t := &recipeText{own: s.Own}
	t.line("# This broker stores the devices' messages, and forwards them through sheaf.")
	t.line("# Once you have edited this file, sheaf no longer changes it.")
	if r.Site != "" {
		t.line("# Site: %s", r.Site)
	}
	if r.IsRelayed(s) {
		t.line("# Broker: %s", r.Address)
	}
	if r.Refused.MQTT5 {
		t.WriteString(refusedMQTT5)
	}
	if r.Refused.State {
		t.WriteString(refusedState)
	}
	if r.GetsDuplicates {
		t.WriteString(getsDuplicates)
	}
	if s.Port != 0 {
		r.renderListeners(t, s)
	}
	t.line("")
	t.global("set_tcp_nodelay", "true")
	if r.sendsOverlapping(s) {
		t.line("# Even in MQTT 3.1.1, mosquitto 2.1 would send a message once for each topic line that it matches.")
		t.global("allow_duplicate_messages", "false")
	}
	r.renderQueue(t, s)
	r.renderConnection(t, s)
	r.renderState(t, s)
	r.renderTopics(t, s)
	r.renderWatch(t, s)
	return fmt.Sprintf("# Written by \"sheaf bridge\" (version %d, checksum %s).\n%s",
		recipeVersion, checksum(t.String()), t.String())
}

func (r Recipe) renderListeners(t *recipeText, s Setting) {
	listen := func(where string) {
		t.line("listener %s", where)
		if r.SendsSingly(s) {
			t.line("# With one message in flight, mosquitto would acknowledge and drop a device's second one at QoS 2.\nmax_qos 1")
		}
	}
	if r.Listen == nil {
		t.line("\n# Devices connect with a password. Keep the port closed on the WAN side.")
		listen(fmt.Sprint(s.Port))
	} else {
		t.line("\n# Devices connect with a password, to these addresses of the broker's host.")
		t.line("# The sysctl ip_nonlocal_bind must be 1, so that mosquitto can start before a LAN has its address.")
	}
	for _, a := range r.Listen {
		listen(fmt.Sprint(s.Port, " ", a))
	}
	t.line("allow_anonymous false\npassword_file %s", DevicePasswordFile)
}

func (r Recipe) renderQueue(t *recipeText, s Setting) {
	interval := "30"
	messages := "100000"
	size := "20000000"
	if s.OnFlash { // Each save writes a second copy of the whole queue.
		interval = "300"
		messages = "10000"
		size = "1000000"
	}
	t.line("\n# The queue is saved this often, in seconds. A power cut loses what has arrived since.")
	t.global("persistence", "true")
	t.global("autosave_interval", interval)
	if s.QueueDir != "" || s.Own.Has("persistence_location") {
		t.global("persistence_location", s.QueueDir+"/")
	} else {
		t.line("# The main file must set persistence_location to a directory that is not in memory.")
	}
	t.line("# At either limit, mosquitto drops new messages. It stores only those at QoS 1 and 2,")
	t.line("# because its queueing of QoS 0 loses QoS 1 messages and ignores both limits.")
	t.global("max_queued_messages", messages)
	t.global("max_queued_bytes", size)
	// bridge_max_packet_size alone is not enough. Each message that it drops keeps its place among those in flight.
	t.line("# A message that the central broker refuses for its size would block the queue, so it is dropped.")
	t.global("message_size_limit", strconv.Itoa(r.MaxPayload()))
	t.line("# At a larger packet than this, mosquitto would disconnect the bridge, and get the same command again.")
	t.global("max_packet_size", strconv.Itoa(MaxMaxSize))
	switch {
	case r.stallsAtLimit(s):
		t.line("# mosquitto %v stalls if it has this many retained messages.", s.Release)
		t.global("max_inflight_messages", strconv.Itoa(raisedInflight))
	case r.SendsSingly(s):
		t.line("# AWS discards more than 100 messages a second, and mosquitto %v keeps to no higher limit than this.",
			s.Release)
		t.global("max_inflight_messages", "1")
	case r.Managed:
		t.line("# AWS discards more than 100 messages a second. This stays below that if a round trip takes 50 ms.")
		t.global("max_inflight_messages", strconv.Itoa(managedInflight))
	}
}

func (r Recipe) renderConnection(t *recipeText, s Setting) {
	t.line("\nconnection %s", BridgeName)
	if r.IsRelayed(s) {
		t.line("# The gateway passes the connection on. It makes the central broker keep the session, and keeps to its limits.")
		t.line("address %v", r.Record(s).Address())
	} else {
		host, port, _ := net.SplitHostPort(r.Address) // The caller has validated it.
		t.line("address %s:%s", host, port)
	}
	if r.UsesMQTT5(s) {
		t.line("bridge_protocol_version mqttv50")
	} else {
		t.line("# The bridge uses MQTT 3.1.1, so messages lose their properties and their expiry.")
	}
	switch ca := cmp.Or(r.CA, s.CABundle); {
	case r.TLS && ca != "":
		t.line("bridge_cafile %s", ca)
	case r.TLS:
		t.line("bridge_capath /etc/ssl/certs")
	}
	if r.IsLocalTLS {
		t.line("# The gateway on this host answers, with a certificate for the broker's name.\nbridge_insecure true")
	}
	if r.Certificate != "" {
		t.line("bridge_certfile %s\nbridge_keyfile %s", r.Certificate, r.Key)
	}
	t.line("remote_clientid %s", r.Identifier())
	if r.User != "" {
		t.line("remote_username %s", r.User)
	} else {
		t.line(
			"# If the central broker asks for an account, --user adds lines like these.\n#remote_username site\n#remote_password PASSWORD")
	}
	if r.Password != "" {
		t.line("remote_password %s", r.Password)
	}
	t.line("# Both brokers keep the session during an outage. The site's queue is stored under this name.")
	t.line("local_clientid %s\ncleansession false", r.Queue())
	t.line("# The bridge tries again after 5 to 30 seconds. In split mode, its pings do not cross the link.")
	t.line("restart_timeout 5 30\nkeepalive_interval 30")
	t.line("bridge_max_packet_size %d", r.maxPacket())
	t.line("# The bridge unsubscribes only while topics are being removed. A managed broker may disconnect it for that.")
	t.line("bridge_attempt_unsubscribe %t", len(r.Retired) > 0 && !r.Managed)
	if r.Managed {
		t.line("# A managed broker may refuse mosquitto's extension for bridges.\ntry_private false")
	}
}

// renderState writes the lines for the state topic. mosquitto retains the state at the site too, and would repeat
// an old 0 after the 1.
func (r Recipe) renderState(t *recipeText, s Setting) {
	if !r.ReportsState(s) {
		t.line("# The central broker may disconnect a bridge that reports its state.\nnotifications false")
		return
	}
	t.line("# The central broker retains 1 or 0 on this topic. Without it, mosquitto 2.0.12 and earlier can stall.")
	t.line("notifications true\nnotification_topic %s", r.StateTopic())
	if out, _ := r.Topics(); mqttpacket.AnyCovers(out, r.StateTopic()) {
		t.line(`topic %s out 0 "" %s`, r.StateTopic(), CopyPrefix)
	}
}

func (r Recipe) renderTopics(t *recipeText, s Setting) {
	out, in := r.Topics()
	if renamed := r.Renamed(s); len(renamed) > 0 {
		t.line("# The bridge repeats retained messages when it connects. An old command must not replace a newer one.")
		for _, filter := range renamed {
			t.line("topic %s%s", filter, renamedEnding)
		}
	}
	if len(r.Retired) > 0 {
		t.line("# These topics came in earlier, and are being removed.")
	}
	for _, filter := range r.Retired {
		t.line("topic %s%s", filter, retiredEnding)
	}
	t.line("# These topics go out, and these come in. The filter # matches no topic that begins with $.")
	for _, filter := range out {
		t.line("topic %s out 1", filter)
	}
	for _, filter := range in {
		t.line("topic %s in 1", filter)
	}
}

// renderWatch writes the connection to the gateway. It has mosquitto's default state topic, so that it cannot stall.
func (r Recipe) renderWatch(t *recipeText, s Setting) {
	if s.GatewayPort == 0 {
		return
	}
	t.line("\n# The gateway discards these copies. They let it tell the hub if the bridge stalls.")
	t.line("connection %s\naddress %v", WatchName, r.Record(s).Address())
	t.line("remote_clientid %s\nlocal_clientid %s\ncleansession true", bridge.WatchID, WatchName)
	t.line("restart_timeout 5 30\nkeepalive_interval 30\nbridge_attempt_unsubscribe false")
	out, _ := r.Topics()
	for _, filter := range out {
		t.line("topic %s out 1", filter)
	}
}

func checksum(text string) string { return fmt.Sprintf("%.4x", sha256.Sum256([]byte(text))) }

// IsOutdatedRecipe reports whether a file has version 1 of the format. It may have been edited.
func IsOutdatedRecipe(text string) bool {
	header := recipeHeader().FindStringSubmatch(text)
	return header != nil && header[1] == "1"
}

// ParseRecipe reads a file that [Recipe.Render] has written. A value that equals its default is returned as zero, so
// that it follows a new name or broker. The error says why the file is not sheaf's to replace.
func ParseRecipe(text string) (r Recipe, err error) {
	header := recipeHeader().FindStringSubmatch(text)
	bridges := slices.DeleteFunc(parse("", text).Bridges(), func(b Bridge) bool { return b.Name == WatchName })
	switch {
	case header == nil:
		return r, errors.New("sheaf did not write it")
	case header[1] != strconv.Itoa(recipeVersion) && !IsOutdatedRecipe(text):
		return r, errors.New("a later release of sheaf wrote it")
	case header[2] != checksum(text[len(header[0]):]) || len(bridges) != 1 || len(bridges[0].Addresses()) != 1:
		return r, errors.New("it has been edited")
	}
	o := bridges[0].Options
	r = Recipe{
		Address:     bridges[0].Addresses()[0],
		TLS:         o.Has("bridge_cafile", "bridge_capath"),
		CA:          o.Get("bridge_cafile"),
		Managed:     o.Has("try_private"),
		User:        o.Get("remote_username"),
		Password:    o.Get("remote_password"),
		QueueID:     o.Get("local_clientid"),
		IsLocalTLS:  o.Has("bridge_insecure"),
		Certificate: o.Get("bridge_certfile"),
		Key:         o.Get("bridge_keyfile"),
		Refused: Refusals{
			MQTT5: strings.Contains(text, "\n"+refusedMQTT5),
			State: strings.Contains(text, "\n"+refusedState),
		},
		GetsDuplicates: strings.Contains(text, "\n"+getsDuplicates),
	}
	for _, l := range (&Config{Options: parse("", text)}).Listeners(nil) {
		if l.origin == declared && l.addr().IsValid() {
			r.Listen = append(r.Listen, l.addr())
		}
	}
	if m := recipeSite().FindStringSubmatch(text); m != nil {
		r.Site = m[1]
	}
	if m := recipeBroker().FindStringSubmatch(text); m != nil {
		r.Address = m[1]
	}
	if id := o.Get("remote_clientid"); id != r.Site {
		r.ClientID = id
	}
	if size, _ := strconv.Atoi(o.Get("bridge_max_packet_size")); size != r.maxPacket() {
		r.MaxSize = size
	}
	out, in := r.Topics()
	if filters := o.filters(" out 1"); !slices.Equal(filters, out) {
		r.Out = filters
	}
	if filters := o.filters(" in 1"); !slices.Equal(filters, in) {
		r.In = filters
	}
	if filters := o.filters(retiredEnding); len(filters) > 0 {
		r.Retired = filters
	}
	return r, nil
}

// filters returns the filters of the topic lines that have an ending. The result is not nil.
func (all Options) filters(ending string) []string {
	filters := []string{}
	for _, o := range all.only([]string{"topic"}) {
		if filter, ok := strings.CutSuffix(o.Value, ending); ok {
			filters = append(filters, filter)
		}
	}
	return filters
}

// RenamesCommands reports whether a bridge sends the topics of its commands below [CopyPrefix].
func (b Bridge) RenamesCommands() bool { return len(b.Options.filters(renamedEnding)) > 0 }

// ReturnsCommands reports whether a bridge sends everything, and so the site's copies of retained
// commands under their own topics.
func (b Bridge) ReturnsCommands() bool {
	isCovered := func(filter string) bool { return mqttpacket.Covers("#", filter) }
	return slices.Contains(b.Options.filters(" out 1"), "#") &&
		slices.ContainsFunc(b.Options.filters(" in 1"), isCovered) &&
		!b.RenamesCommands()
}
