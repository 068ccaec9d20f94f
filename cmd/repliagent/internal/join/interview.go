package join

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/datastore"
	"github.com/replicante-io/playbooks/internal/config"
)

const (
	none = "none"
	// maxLogins is how many times the user is prompted for credentials.
	maxLogins = 3
)

func withoutNone(words []string) []string {
	if slices.Equal(words, []string{none}) {
		return []string{}
	}
	return words
}

// asFlags replaces the config keys in an error message with the corresponding flags of join.
var asFlags = strings.NewReplacer("datastore.sentinel.password", "--sentinel-password-file", "datastore.sentinel.name", "--sentinel-name",
	"datastore.password", "--password-file", "datastore.options", "--option", "datastore.tls.cert_file", "--tls-cert-file", "datastore.tls.key_file", "--tls-key-file",
	"datastore.tls.verify", "--tls-verify", "datastore.tls", "--tls", "datastore.sentinel", "--sentinel", "datastore.address", "--address", "datastore.user", "--user",
	"datastore.unit", "--unit", "datastore.packages", "--packages", "datastore.allow", "--allow", "datastore.driver", "--driver", "datastore.primary", "--primary",
	"replace.restart", "--restart-command")

// WithFlags returns an error whose text names flags in place of config keys. It returns nil for nil.
func WithFlags(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(asFlags.Replace(err.Error()))
}

// interview fills in the datastore block of a draft. It uses the flags, inspects the machine, and prompts the user.
type interview struct {
	Options
	*terminal
	file      *draft
	sentinels []string // addresses of the Redis Sentinels on this machine
	socket    string   // see datastore.Found
	inspects  bool     // true if the server is only inspected, and does not become a node
}

// run completes the draft, tests it against the datastore, and returns the result of the test.
func (i *interview) run(ctx context.Context) (trial datastore.Trial, err error) {
	defer func() { err = WithFlags(err) }()
	if i.Driver == none {
		if len(withoutNone(i.Allow)) > 0 {
			return trial, errors.New("--allow needs a driver\n  To manage a plain systemd unit, give --driver service --unit NAME")
		}
		_, err := i.file.load()
		return trial, err
	}
	if err := i.takeFlags(); err != nil {
		return trial, err
	}
	if err := i.chooseServer(ctx); err != nil {
		return trial, err
	}
	if trial, err = i.logIn(ctx); err != nil {
		return trial, err
	}
	i.show(&trial)
	if err := i.askWhatIsAllowed(ctx, &trial); err != nil {
		return trial, err
	}
	if trial, _, err = i.try(ctx); err != nil {
		return trial, err
	}
	for _, warning := range trial.Warnings {
		i.say("warning: %s", warning)
	}
	return trial, nil
}

func (i *interview) takeFlags() (err error) {
	store := &i.file.datastore
	*store = config.Datastore{Driver: i.Driver, Address: i.Address, User: i.User, Unit: i.Unit, Packages: withoutNone(i.Packages), Options: map[string]string{}}
	if store.Password, err = i.copyPassword(passwordFile, i.PasswordFile); err != nil {
		return err
	}
	if i.Sentinel.Password, err = i.copyPassword(sentinelFile, i.SentinelPasswordFile); err != nil {
		return err
	}
	if i.Sentinel.Address != "" {
		store.Sentinel = &i.Sentinel
	}
	if i.UseTLS || i.TLS != (config.DatastoreTLS{}) {
		store.TLS = &config.DatastoreTLS{CAFile: absolute(i.TLS.CAFile), CertFile: absolute(i.TLS.CertFile), KeyFile: absolute(i.TLS.KeyFile), Verify: i.TLS.Verify}
	}
	for _, option := range i.DriverOptions {
		name, value, _ := strings.Cut(option, "=")
		if name == "" || value == "" {
			return fmt.Errorf("--option %q: write NAME=VALUE", option)
		}
		store.Options[name] = value
	}
	switch i.Primary {
	case "in_place":
		store.Primary = i.Primary
	case "", "skip":
	default:
		return fmt.Errorf("--primary must be in_place or skip, not %q", i.Primary)
	}
	i.file.restart = i.RestartCommand
	return nil
}

func (i *interview) copyPassword(name, from string) (*config.Secret, error) {
	if from == "" {
		return nil, nil
	}
	password, err := readSmall(from)
	if err == nil && password == "" {
		err = fmt.Errorf("%s is empty", from)
	}
	if err != nil {
		return nil, fmt.Errorf("read the password: %w", err)
	}
	return i.file.keep(name, password), nil
}

// absolute makes a path absolute. An empty path stays empty.
func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil && path != "" {
		return full
	}
	return path
}

// chooseServer fills in a missing driver or address by detecting the servers that run on this machine.
func (i *interview) chooseServer(ctx context.Context) error {
	found, sentinels, err := datastore.Find()
	store := &i.file.datastore
	i.sentinels = sentinels
	if store.Driver == "service" || store.Driver != "" && store.Address != "" {
		if at := slices.IndexFunc(found, func(f datastore.Found) bool { return f.Driver == store.Driver && f.Address == store.Address }); at >= 0 {
			i.socket = found[at].Socket
		}
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w; give --driver and --address", err)
	}
	if filepath.IsAbs(store.Address) {
		return errors.New("give --driver too, because --address names a socket")
	}
	_, port, _ := net.SplitHostPort(store.Address)
	number, _ := strconv.ParseUint(port, 10, 16)
	found = slices.DeleteFunc(found, func(f datastore.Found) bool {
		return cmp.Or(store.Driver, f.Driver) != f.Driver || store.Address != "" && !slices.Contains(f.Ports, uint16(number))
	})
	if same := slices.IndexFunc(found, func(f datastore.Found) bool { return f.Address == store.Address }); same >= 0 {
		found = found[same : same+1]
	}
	chosen := 0
	switch {
	case len(found) == 0:
		return i.foundNothing()
	case len(found) > 1:
		if chosen, err = i.askWhich(ctx, found); err != nil {
			return err
		}
	}
	store.Driver, store.Address = found[chosen].Driver, cmp.Or(store.Address, found[chosen].Address)
	i.socket = found[chosen].Socket
	return nil
}

func (i *interview) foundNothing() error {
	what := "no datastore that listens on this machine"
	if i.Driver != "" || i.Address != "" {
		what = "no " + cmp.Or(i.Driver, "known") + " server at " + cmp.Or(i.Address, "any port of this machine")
	}
	if os.Geteuid() != 0 {
		what += "\n  Only your own processes were searched, because you are not root."
	}
	what += "\n  Start the datastore, or name it with --driver and --address."
	if !i.inspects {
		what += "\n  For a datastore without a driver, give --driver service --unit NAME, or --driver none"
	}
	return errors.New("found " + what)
}

// askWhich asks the user which of the detected servers this node represents, and returns its index.
func (i *interview) askWhich(ctx context.Context, found []datastore.Found) (int, error) {
	var list string
	for n, f := range found {
		list += fmt.Sprintf("\n  %d  --driver %s --address %s", n+1, f.Driver, f.Address)
	}
	if i.inspects {
		return 0, fmt.Errorf("this machine has %d datastores:%s\nChoose a server by adding its flags to the command", len(found), list)
	}
	list = fmt.Sprintf("this machine has %d datastores, and a node is one of them:%s", len(found), list)
	others := "To add another server as a separate node, join again with its flags, --node NAME and --dir DIRECTORY."
	if i.Dir == "" && os.Geteuid() != 0 { // each node name gets its own directory, so --dir is not needed
		others = "To add another server as a separate node, join again with its flags and --node NAME."
	}
	if !i.interactive {
		return 0, errors.New(list + "\nChoose a server by adding its flags to the command. " + others)
	}
	i.say("%s\n%s", list, others)
	for {
		answer, err := i.ask(ctx, fmt.Sprintf("Which one is node %s? [1-%d]", i.file.node.Node, len(found)))
		if n, _ := strconv.Atoi(answer); err != nil || n >= 1 && n <= len(found) {
			return n - 1, err
		}
	}
}

// errFile marks an error in the draft itself. Prompting for other credentials would not help.
type errFile struct{ error }

func (i *interview) try(ctx context.Context) (trial datastore.Trial, rights string, err error) {
	file, err := i.file.load()
	if err != nil {
		return trial, "", errFile{err}
	}
	return try(ctx, file, i.file.secret)
}

// try connects to the configured datastore and inspects it. It also returns the privileges that the driver's user needs.
func try(ctx context.Context, file config.Datastore, secret func(*config.Secret) func() (string, error)) (trial datastore.Trial, rights string, err error) {
	d, err := open(file, secret)
	if err != nil {
		return trial, "", errFile{err}
	}
	defer d.Close()
	trial, err = d.Try(ctx)
	return trial, d.Rights(), err
}

// open returns a datastore without a data directory, which neither reads nor writes the files of an agent.
func open(file config.Datastore, secret func(*config.Secret) func() (string, error)) (*datastore.Datastore, error) {
	return datastore.New(datastore.Config{File: file, Secret: secret, Log: hclog.NewNullLogger()})
}

// logIn connects to the datastore. After each failure it prompts for the missing credentials, TLS files or Sentinel, and retries.
func (i *interview) logIn(ctx context.Context) (datastore.Trial, error) {
	store := &i.file.datastore
	for logins := 0; ; {
		trial, rights, err := i.try(ctx)
		switch {
		case err == nil || ctx.Err() != nil || errors.As(err, new(errFile)) || errors.Is(err, datastore.ErrUnsupported):
			return trial, err
		case errors.Is(err, datastore.ErrDown):
			return trial, fmt.Errorf("%w\n  Start the datastore, or correct --address", err)
		case errors.Is(err, datastore.ErrLoginDelayed):
			if i.inspects {
				return trial, err
			}
			return trial, fmt.Errorf("%w\n  Then repeat this command, with a new invitation if this one has expired", err)
		case errors.Is(err, datastore.ErrNoSentinel):
			err = i.findSentinel(ctx, err)
		case errors.Is(err, datastore.ErrSentinelName): // another login would not help
			return trial, err
		case store.TLS == nil && speaksTLS(ctx, store.Address):
			err = i.askForTLS(ctx)
		case errors.As(err, new(*tls.CertificateVerificationError)):
			return trial, fmt.Errorf("%w\n  Check --tls-ca-file.\n"+
				"  If only the host name is wrong, use the certificate's name in --address, or give --tls-verify ca", err)
		case errors.Is(err, context.DeadlineExceeded): // another login would not help
			return trial, fmt.Errorf("%s\n  The server may hang, or a firewall may drop the packets", strings.TrimSuffix(err.Error(), "; see datastore.timeout"))
		case !i.interactive || logins == maxLogins:
			flags := "--user and --password-file"
			if errors.Is(err, datastore.ErrSentinel) {
				flags = "--sentinel-user and --sentinel-password-file"
			}
			return trial, fmt.Errorf("%s\nGive a login that works, with %s. %s", withoutHint(err), flags, i.rightsText(rights))
		default:
			i.say("%s", withoutHint(err))
			if logins == 0 {
				i.say("%s", i.rightsText(rights))
				i.announceLogin()
			}
			logins++
			err = i.askForLogin(ctx, errors.Is(err, datastore.ErrSentinel))
		}
		if err != nil {
			return trial, err
		}
	}
}

// withoutHint returns the error text without the advice to check config keys, because no config file exists yet.
func withoutHint(err error) string {
	text, _, _ := strings.Cut(err.Error(), "; check datastore.")
	return text
}

func (i *interview) rightsText(rights string) string {
	if rights == "" {
		return ""
	}
	intro := "Any user with these rights will do:"
	if i.inspects {
		intro = "An administrator will do, or a user with an agent's rights, of which inspect uses only those that read:"
	}
	return intro + "\n  " + strings.ReplaceAll(rights, "\n", "\n  ")
}

func (i *interview) askForLogin(ctx context.Context, ofSentinel bool) (err error) {
	store := &i.file.datastore
	where, user, secret, file := store.Driver, &store.User, &store.Password, passwordFile
	if ofSentinel {
		where, user, secret, file = "Sentinel", &store.Sentinel.User, &store.Sentinel.Password, sentinelFile
	}
	if *user, err = i.ask(ctx, "User in "+where+" (Enter for none):"); err != nil {
		return err
	}
	password, err := i.askSecret(ctx, "Password:")
	*secret = i.file.keep(file, password)
	return err
}

// findSentinel adds a Sentinel to the draft. It uses the local Sentinel if there is exactly one, and otherwise prompts for an
// address. If it gets no address, it returns the error in the argument "missing".
func (i *interview) findSentinel(ctx context.Context, missing error) error {
	if len(i.sentinels) == 1 {
		i.Sentinel.Address = i.sentinels[0]
	} else if !i.interactive {
		return missing
	}
	for i.Sentinel.Address == "" {
		address, err := i.ask(ctx, "Sentinel watches this server. Address of a Sentinel, as HOST:PORT:")
		if err != nil || address == "" {
			return cmp.Or(err, missing)
		}
		conn, err := (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, "tcp", address)
		if err != nil {
			i.say("%v", err)
			continue
		}
		_ = conn.Close()
		i.Sentinel.Address = address
	}
	i.file.datastore.Sentinel = &i.Sentinel
	return nil
}

// speaksTLS reports whether the server answers a TLS handshake. It aborts the handshake, and sends no data.
func speaksTLS(ctx context.Context, address string) (speaks bool) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(tls.ConnectionState) error {
		speaks = true
		return errors.New("that is all")
	}}}
	_, _ = dialer.DialContext(ctx, "tcp", address) // always fails, because the callback above aborts the handshake
	return speaks
}

func (i *interview) askForTLS(ctx context.Context) error {
	store := &i.file.datastore
	if !i.interactive {
		return fmt.Errorf("%s uses TLS\n  Give --tls-ca-file.\n"+
			"  If the server requires a client certificate, also give --tls-cert-file and --tls-key-file", store.Address)
	}
	i.say("%s uses TLS.", store.Address)
	files := &config.DatastoreTLS{}
	for _, q := range []struct {
		question string
		file     *string
	}{{"File with its root certificates (Enter for the system's):", &files.CAFile},
		{"File with a certificate for the agent (Enter for none):", &files.CertFile}, {"File with its key:", &files.KeyFile}} {
		if q.file == &files.KeyFile && files.CertFile == "" {
			break
		}
		answer, err := i.ask(ctx, q.question)
		if err != nil {
			return err
		}
		*q.file = absolute(answer)
	}
	store.TLS = files
	return nil
}

// show prints what the test connection has detected. It also copies the detected unit and packages to the draft, unless flags set them.
func (i *interview) show(trial *datastore.Trial) {
	store := &i.file.datastore
	store.Unit = cmp.Or(store.Unit, trial.Unit)
	if store.Packages == nil {
		store.Packages = trial.Packages
	}
	text := "found " + trial.Product
	if store.Address != "" {
		text += " on " + store.Address
	}
	if store.Unit != "" {
		text += ", unit " + store.Unit
	}
	if len(store.Packages) > 0 {
		text += ", packages " + strings.Join(store.Packages, " ")
	}
	i.say("%s", text)
}
