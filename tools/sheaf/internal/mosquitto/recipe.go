package mosquitto

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// BridgeName is the name of a recipe's connection.
	BridgeName = "sheaf"
	// DevicePasswordFile holds the accounts of a recipe's listener, and DeviceUser is the first of them.
	DevicePasswordFile = "/etc/mosquitto/devices.passwd"
	DeviceUser         = "device"

	// CopyPrefix is put before the topics of commands that the site sends to the central broker.
	CopyPrefix = "sheaf/copy/"
	// StatePrefix is followed by the client identifier in the topic that says whether the bridge is connected.
	StatePrefix = "sheaf/state/"

	// MinMaxSize and MaxMaxSize bound [Recipe.MaxSize]. The latter is MQTT's own limit.
	MinMaxSize = 2 * headerRoom
	MaxMaxSize = 1<<28 - 1
	// headerRoom is the part of a packet that is reserved for its topic and header.
	headerRoom = 1024
	// These are the limits of mosquitto 2.1 and of AWS IoT Core.
	ordinaryMaxSize = 2_000_000
	managedMaxSize  = 128 << 10
	// maxString is the length of MQTT's longest string.
	maxString = 1<<16 - 1
)

// A Recipe describes a bridge that stores a site's messages and forwards them to the central broker.
// The zero value of a field selects its default.
type Recipe struct {
	Site    string // Site is the site's name, if it has one.
	Address string // Address is the HOST:PORT that mosquitto dials.
	TLS     bool
	CA      string // CA is the path of the broker's CA. The default is the public CAs.
	// IsLocalTLS means that the site's own gateway is the TLS server. Its certificate is for another name than Address.
	IsLocalTLS bool
	// Certificate and Key are the paths of the bridge's client certificate and its key.
	Certificate, Key string
	Managed          bool // Managed means that the broker may have the limits of a cloud provider.

	ClientID       string // ClientID is the site's name by default.
	User, Password string
	// QueueID is the name under which mosquitto stores the queue. A bridge loses its queue if that changes.
	QueueID string

	// Out and In hold topic filters. If they are nil, all topics go out, and the site's commands come in.
	Out, In []string
	MaxSize int // MaxSize is the largest packet that the central broker accepts.
}

// Identifier returns the client identifier in effect.
func (r Recipe) Identifier() string { return cmp.Or(r.ClientID, r.Site) }

// Topics returns the filters in effect.
func (r Recipe) Topics() (out, in []string) {
	out, in = r.Out, r.In
	if out == nil {
		out = []string{"#"}
	}
	if in == nil {
		in = []string{"cmd/" + cmp.Or(r.Site, r.ClientID) + "/#"}
	}
	return out, in
}

// StateTopic returns the topic on which the central broker retains 1 while the bridge is connected, and otherwise 0.
func (r Recipe) StateTopic() string {
	return StatePrefix + strings.NewReplacer("+", "_", "#", "_", " ", "_").Replace(r.Identifier())
}

// reportsState reports whether the bridge publishes its state. A managed broker may forbid the topic, so there it
// does so only if mosquitto could stall otherwise.
func (r Recipe) reportsState(s Setting) bool { return !r.Managed || s.Release.StallsOnRetained() }

func (r Recipe) maxPacket() int {
	if r.Managed {
		return cmp.Or(r.MaxSize, managedMaxSize)
	}
	return cmp.Or(r.MaxSize, ordinaryMaxSize)
}

// MaxPayload returns the size of the largest message that is forwarded.
func (r Recipe) MaxPayload() int { return r.maxPacket() - headerRoom }

// Check returns why mosquitto would refuse or misread the recipe. The error never quotes the password.
func (r Recipe) Check() error {
	out, in := r.Topics()
	switch {
	case r.Password != "" && r.User == "":
		return errors.New("a password for the central broker needs a user name: add --user")
	case len(out) == 0:
		return errors.New("no topic would be forwarded")
	case r.MaxSize != 0 && (r.MaxSize < MinMaxSize || r.MaxSize > MaxMaxSize):
		return fmt.Errorf("the maximum size must be from %d to %d bytes", MinMaxSize, MaxMaxSize)
	}
	err := cmp.Or(checkValue("the site's name", r.Site), checkValue("the client ID", r.ClientID), checkValue("the user name", r.User),
		checkValue("the password", r.Password), checkValue("the path of the CA", r.CA),
		checkValue("the path of the certificate", r.Certificate), checkValue("the path of the key", r.Key))
	for _, filter := range slices.Concat(out, in) {
		err = cmp.Or(err, checkFilter(filter))
	}
	return err
}

// checkValue refuses a text that cannot be the value of an option. mosquitto has no quoting, and takes the rest of the line.
func checkValue(what, value string) error {
	switch {
	case !utf8.ValidString(value) || strings.ContainsFunc(value, unicode.IsControl):
		return fmt.Errorf("%s has a line break, a control character or invalid UTF-8, which mosquitto's file cannot hold", what)
	case value != strings.TrimSpace(value):
		return fmt.Errorf("%s begins or ends with a space, which mosquitto would remove", what)
	case len(value) > maxString:
		return fmt.Errorf("%s is longer than the %d bytes that MQTT permits", what, maxString)
	}
	return nil
}

// checkFilter follows MQTT 3.1.1 section 4.7.
func checkFilter(filter string) error {
	what := fmt.Sprintf("the topic %.80q", filter)
	if filter == "" || strings.Contains(filter, " ") || filter[0] == '"' {
		return fmt.Errorf("%s is empty, has a space or begins with a quotation mark; use + for such a level", what)
	}
	levels := strings.Split(filter, "/")
	for i, level := range levels {
		if strings.ContainsAny(level, "#+") && level != "+" && (level != "#" || i < len(levels)-1) {
			return fmt.Errorf("%s is no valid filter: + and # must be whole levels, and # must be the last", what)
		}
	}
	return checkValue(what, filter)
}

// A Setting describes the broker in which a recipe is used.
type Setting struct {
	// Own holds the broker's other options. The recipe repeats none of them, because mosquitto refuses some duplicates.
	Own Options
	// Release is zero if mosquitto is not installed.
	Release Release
	// Port is the port of a new listener for the devices, or 0 for none.
	Port uint16
	// QueueDir is the directory for the queue, or "" to leave it to the other files.
	QueueDir string
	// OnFlash means that the queue is in a router's small flash memory.
	OnFlash bool
	// CABundle is a file with the public CAs, or "" if only OpenSSL's directory is known.
	CABundle string
}

// NeedsListener reports whether a broker with these options has neither listeners nor access rules of its own.
func (all Options) NeedsListener() bool {
	return !all.Has(slices.Concat([]string{"listener", "port", "bind_address", "per_listener_settings", "global_plugin"}, securityOptions)...)
}

// Persists reports whether the options turn persistence on.
func (all Options) Persists() bool { return all.isTrue("persistence") }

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
	if s.Port != 0 {
		t.line("\n# Devices connect with a password. Keep the port closed on the WAN side.")
		t.line("listener %d\nallow_anonymous false\npassword_file %s", s.Port, DevicePasswordFile)
		if r.SendsSingly(s) {
			t.line("# With one message in flight, mosquitto would acknowledge and drop a device's second one at QoS 2.\nmax_qos 1")
		}
	}
	t.line("")
	t.global("set_tcp_nodelay", "true")
	r.renderQueue(t, s)
	r.renderConnection(t, cmp.Or(r.CA, s.CABundle))
	r.renderState(t, s)
	r.renderTopics(t)
	return fmt.Sprintf("# Written by \"sheaf bridge\" (version %d, checksum %s).\n%s", recipeVersion, checksum(t.String()), t.String())
}

func (r Recipe) renderQueue(t *recipeText, s Setting) {
	interval, messages, size := "30", "100000", "20000000"
	if s.OnFlash { // Each save writes a second copy of the whole queue.
		interval, messages, size = "300", "10000", "1000000"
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
	switch {
	case r.SendsSingly(s):
		t.line("# AWS discards more than 100 messages a second, and mosquitto %v keeps to no higher limit than this.", s.Release)
		t.global("max_inflight_messages", "1")
	case r.Managed:
		t.line("# AWS discards more than 100 messages a second. This stays below that if a round trip takes 50 ms.")
		t.global("max_inflight_messages", "5")
	}
}

// SendsSingly reports whether the bridge must wait for each acknowledgement, which leaves nothing to batch.
func (r Recipe) SendsSingly(s Setting) bool {
	return r.Managed && s.Release.OutrunsInflightLimit() && !s.Own.Has("max_inflight_messages")
}

func (r Recipe) renderConnection(t *recipeText, ca string) {
	host, port, _ := net.SplitHostPort(r.Address) // The caller has validated it.
	t.line("\nconnection %s\naddress %s:%s", BridgeName, host, port)
	switch {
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
		t.line("# If the central broker asks for an account, --user adds lines like these.\n#remote_username site\n#remote_password PASSWORD")
	}
	if r.Password != "" {
		t.line("remote_password %s", r.Password)
	}
	t.line("# Both brokers keep the session during an outage. The site's queue is stored under this name.")
	t.line("local_clientid %s\ncleansession false", cmp.Or(r.QueueID, "local."+r.Identifier()))
	t.line("# The bridge tries again after 5 to 30 seconds. In split mode, its pings do not cross the link.")
	t.line("restart_timeout 5 30\nkeepalive_interval 30")
	t.line("bridge_max_packet_size %d", r.maxPacket())
	t.line("# Some brokers disconnect a bridge that unsubscribes.\nbridge_attempt_unsubscribe false")
	if r.Managed {
		t.line("# A managed broker may refuse mosquitto's extension for bridges.\ntry_private false")
	}
}

// renderState writes the lines for the state topic. mosquitto retains the state at the site too, and would repeat
// an old 0 after the 1.
func (r Recipe) renderState(t *recipeText, s Setting) {
	if !r.reportsState(s) {
		t.line("# The broker may disconnect a bridge that reports its state.\nnotifications false")
		return
	}
	t.line("# The central broker retains 1 or 0 on this topic. Without it, mosquitto 2.0.12 and earlier can stall.")
	t.line("notifications true\nnotification_topic %s", r.StateTopic())
	if out, _ := r.Topics(); slices.Contains(out, "#") {
		t.line(`topic %s out 0 "" %s`, r.StateTopic(), CopyPrefix)
	}
}

// renderTopics writes the topic lines. mosquitto does not return a command when it arrives, but it sends all matching
// retained messages whenever it connects. A filter cannot exclude topics, so the commands are renamed on their way out.
func (r Recipe) renderTopics(t *recipeText) {
	out, in := r.Topics()
	if slices.Contains(out, "#") && len(in) > 0 {
		t.line("# The bridge repeats retained messages when it connects. An old command must not replace a newer one.")
		for _, filter := range in {
			t.line(`topic %s out 1 "" %s`, filter, CopyPrefix)
		}
	}
	t.line("# These topics go out, and these come in.")
	for _, filter := range out {
		t.line("topic %s out 1", filter)
	}
	for _, filter := range in {
		t.line("topic %s in 1", filter)
	}
}

// recipeVersion is the version of the file's format. Version 1, which sheaf 0.5.0 wrote, has a subset of its lines.
const recipeVersion = 2

var (
	recipeHeader = regexp.MustCompile(`^# Written by "sheaf bridge" \(version (\d+), checksum (\w+)\)\.\n`)
	recipeSite   = regexp.MustCompile(`(?m)^# Site: (.*)`)
)

func checksum(text string) string { return fmt.Sprintf("%.4x", sha256.Sum256([]byte(text))) }

// ParseRecipe reads a file that [Recipe.Render] has written. A value that equals its default is returned as zero, so
// that it follows a new name or broker. The error says why the file is not sheaf's to replace.
func ParseRecipe(text string) (r Recipe, err error) {
	header := recipeHeader.FindStringSubmatch(text)
	bridges := parse("", text).Bridges()
	switch {
	case header == nil:
		return r, errors.New("sheaf did not write it")
	case header[1] != "1" && header[1] != strconv.Itoa(recipeVersion):
		return r, errors.New("a later release of sheaf wrote it")
	case header[2] != checksum(text[len(header[0]):]) || len(bridges) != 1 || len(bridges[0].Addresses()) != 1:
		return r, errors.New("it has been edited")
	}
	o := bridges[0].Options
	r = Recipe{
		Address: bridges[0].Addresses()[0], TLS: o.Has("bridge_cafile", "bridge_capath"), CA: o.Get("bridge_cafile"), Managed: o.Has("try_private"),
		User: o.Get("remote_username"), Password: o.Get("remote_password"), QueueID: o.Get("local_clientid"),
		IsLocalTLS: o.Has("bridge_insecure"), Certificate: o.Get("bridge_certfile"), Key: o.Get("bridge_keyfile"),
	}
	if m := recipeSite.FindStringSubmatch(text); m != nil {
		r.Site = m[1]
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
