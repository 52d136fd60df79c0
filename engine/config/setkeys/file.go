package setkeys

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"regexp"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/config/sitekeys"
	"sheaf/engine/config/tabledir"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/usertext"
)

// A Scope says whose settings are meant. The zero value is the fleet.
type Scope struct {
	Site  string
	Local bool
}

// A File is the one file that holds the settings of a scope. Changes are made to its text, and
// reach the disk only through [File.Save] or [File.Commit].
type File struct {
	Path string
	// IsPeerFile is set if the file is in the peer directory, and not the configuration itself.
	IsPeerFile bool
	// ChangedSites names the sites whose own settings have changed with the fleet's. See [File.IncludeSites].
	ChangedSites []string
	// NarrowedSites names the sites whose own reach has lost a destination with the fleet's.
	NarrowedSites []string
	// ChangesAdoptions is set if the change includes the hub's [[adoption]] tables, and Forgotten has the tables with a
	// certificate that it removes.
	ChangesAdoptions bool
	Forgotten        []config.Adoption
	// EnrolsAt names the hub that enrols sites from now on, if the change has removed the hub that did so.
	EnrolsAt string

	scope Scope
	// loaded is the configuration as it was read, with its paths resolved.
	loaded *config.Config
	// cfg and peer are the meaning of text. peer is nil unless the scope is a site.
	cfg  *config.Config
	peer *config.Peer
	// table is the path of the site's [[peer]] table, or empty.
	table string
	// hadSeveralHubs is set if the original text gives the sites more than one hub.
	hadSeveralHubs bool

	original []byte
	text     string

	// ownLists has the adopt key of each included site, and otherFiles the further files that have changed.
	ownLists   map[string][]string
	otherFiles []*File
	// included has the peers of those sites, and withdrawn the destinations that they lose.
	included  []config.Peer
	withdrawn []string
}

// Open reads the file for a scope of the configuration cfg, which was loaded from path.
func Open(path string, cfg *config.Config, scope Scope) (*File, error) {
	f := &File{Path: path, scope: scope, loaded: cfg, cfg: cfg}
	limit := int64(config.MaxFileSize)
	switch i := f.peerIndex(); {
	case scope.Site == "":
	case i >= 0:
		f.table = fmt.Sprint("peer.", i)
	case cfg.PeersDir == "" || tabledir.CheckName(scope.Site) != nil:
		return nil, unknownSite(scope.Site)
	default:
		f.Path = tabledir.Path(cfg.PeersDir, scope.Site)
		f.IsPeerFile = true
		limit = config.MaxPeerFileSize
	}
	var err error
	f.original, err = boundedfile.Read(f.Path, limit)
	if f.IsPeerFile && errors.Is(err, fs.ErrNotExist) {
		return nil, unknownSite(scope.Site)
	} else if err != nil {
		return nil, err
	}
	f.text = string(usertext.Decode(f.original))
	if err := f.parse(); err != nil {
		return nil, fmt.Errorf("%s: %w", f.Path, err)
	}
	f.hadSeveralHubs = HasSeveralHubs(f.cfg, f.peer)
	return f, nil
}

func unknownSite(name string) error {
	return advice.Errorf(`there is no site %q; "%s" names them`, name, advice.Here("sheaf peer list"))
}

func (f *File) peerIndex() int {
	return slices.IndexFunc(f.cfg.Peers, func(p config.Peer) bool { return p.Name == f.scope.Site })
}

// parse validates the text, and updates cfg and peer.
func (f *File) parse() error {
	if f.IsPeerFile {
		if len(f.text) > config.MaxPeerFileSize {
			return fmt.Errorf("the peer's file would be larger than the limit of %d KiB", config.MaxPeerFileSize>>10)
		}
		peer, err := config.ParsePeer(f.scope.Site, []byte(f.text))
		if err == nil {
			f.peer = peer
		}
		return err
	}
	cfg, err := config.Parse([]byte(f.text))
	if err != nil {
		return err
	}
	f.cfg = cfg
	if f.scope.Site == "" {
		return nil
	}
	i := f.peerIndex()
	if i < 0 {
		return configedit.ErrChanged
	}
	f.peer = &cfg.Peers[i]
	return nil
}

// Settings returns what the text says. For the local scope, that leaves out the settings of a hub.
func (f *File) Settings() []status.Setting {
	if f.scope.Local {
		return DescribeLocal(f.cfg, f.cfg)
	}
	return Describe(f.cfg, f.peer)
}

// Access returns what the text gives to the sites in the scope.
func (f *File) Access() Access {
	if f.peer == nil {
		return AccessOf(f.cfg, nil)
	}
	return AccessOf(f.cfg, f.peer.Site)
}

// position matches the start of a parser's error. It refers to a text that the user never sees.
var position = regexp.MustCompile(`^(configuration: )?line \d+: `)

// Change makes all the changes and validates the result. After an error, the File must not be saved.
func (f *File) Change(changes []Change) error {
	e := newEditor(f)
	before := f.Settings()
	enrolling := EnrollingHub(f.cfg)
	for _, c := range changes {
		e.apply(c)
	}
	if err := f.accept(e); err != nil {
		return err
	}
	if err := f.followEnrollingHub(e, enrolling); err != nil {
		return err
	}
	if err := f.changeSites(e); err != nil {
		return err
	}
	if err := f.changeInitialReach(e); err != nil {
		return err
	}
	if slices.ContainsFunc(changes, func(c Change) bool { return c.Key == KeyReach && c.op == opAdd }) {
		access := f.Access()
		if _, err := access.extendRoutes(access.listedRoutes()); err != nil {
			return err
		}
	}
	setsSerial := slices.ContainsFunc(changes, func(c Change) bool { return c.Key == sitekeys.Serial })
	reachesSites := f.ChangedSites != nil || !slices.Equal(sent(before), sent(f.Settings()))
	if f.needsSerial() && !setsSerial && reachesSites {
		e.raiseSerial()
		return f.accept(e)
	}
	return nil
}

// accept takes the text of an editor, and validates it.
func (f *File) accept(e *editor) error {
	if e.err != nil {
		return e.err
	}
	f.text = e.text
	if err := f.parse(); err != nil {
		return errors.New(position.ReplaceAllString(err.Error(), ""))
	}
	return nil
}

func sent(all []status.Setting) []status.Setting {
	return slices.DeleteFunc(slices.Clone(all), func(s status.Setting) bool { return !IsSent(s.Key) })
}

// HasSeveralHubs reports whether the sites in the scope also know another hub, before or after the change.
func (f *File) HasSeveralHubs() bool {
	return !f.scope.Local && (f.hadSeveralHubs || HasSeveralHubs(f.cfg, f.peer))
}

// needsSerial reports whether a site may have its settings from another hub. That remains possible after the
// other hubs have been retired, so a serial that is in use keeps rising.
func (f *File) needsSerial() bool {
	serial := settingsOf(f.cfg, f.peer).Serial
	return f.HasSeveralHubs() || (!f.scope.Local && 0 < serial && serial < math.MaxUint32)
}

// IsChanged reports whether saving would change a file.
func (f *File) IsChanged() bool { return len(f.changedFiles()) > 0 }

func (f *File) changedFiles() []*File {
	if f.text == string(usertext.Decode(f.original)) {
		return f.otherFiles
	}
	return append([]*File{f}, f.otherFiles...)
}

// Save writes the changes, unless another program has changed a file since it was opened.
func (f *File) Save() error { return f.Commit(func() error { return nil }) }

// Commit saves the changes and calls apply, which makes the gateway use them. If either fails, Commit
// restores the earlier contents of the files.
func (f *File) Commit(apply func() error) error {
	files := f.changedFiles()
	for i, file := range files {
		if err := configedit.Swap(file.Path, file.original, []byte(file.text)); err != nil {
			return errors.Join(err, restore(files[:i]))
		}
	}
	if err := apply(); err != nil {
		return errors.Join(fmt.Errorf("%w; the change is taken back", err), restore(files))
	}
	return nil
}

func restore(files []*File) (all error) {
	for _, file := range files {
		all = errors.Join(all, configedit.Swap(file.Path, []byte(file.text), file.original))
	}
	return all
}
