// Package login finds the database server on this machine, and a login that works. The result is a datastore block, as in an agent's
// config file. The package writes no file, and prompts only at a terminal.
package login

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/cmd/repliagent/internal/prompt"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// maxLogins is how many times the user is prompted for credentials.
const maxLogins = 3

// Dialog fills in a datastore block. Call TakeFlags, FindServer and LogIn, in this order.
type Dialog struct {
	*prompt.Terminal
	Block     *config.Datastore
	Passwords *Passwords
	// Validate checks the block, and returns a copy with its defaults.
	Validate func() (config.Datastore, error)
	// RightsIntro is the sentence above the rights that a user needs.
	RightsIntro string
	// BeforePrompt is called before the first prompt for a login. It may be nil.
	BeforePrompt func()
	// Borrowed adds to the login in Block. It may be nil.
	Borrowed *datastore.Borrowed
	// Harm is set if the server has refused the login in its own files, and its next start would therefore do harm.
	Harm *record.Harm
	// TakenSentinels are the addresses of the Sentinels that other nodes of this machine use.
	TakenSentinels []string

	sentinel  config.Sentinel   // from the flags, which may lack the address
	sentinels []datastore.Found // the Redis Sentinels on this machine
	project   string            // the Compose project of the server, or ""

	stale error // why the login in a container's definition has failed, or nil
}

// errBlock marks an error in the block itself. Prompting for other credentials would not help.
type errBlock struct{ error }

// Try validates the block, and tests it against the datastore.
func (d *Dialog) Try(ctx context.Context) (trial datastore.Trial, rights string, err error) {
	file, err := d.Validate()
	if err != nil {
		return trial, "", errBlock{err}
	}
	return try(ctx, file, d.Passwords.Secret, d.Borrowed)
}

// Try connects to the configured datastore and inspects it. It also returns the privileges that the driver's user needs.
func Try(ctx context.Context, file config.Datastore, secret func(*config.Secret) func() (string, error)) (trial datastore.Trial, rights string, err error) {
	return try(ctx, file, secret, nil)
}

func try(ctx context.Context, file config.Datastore, secret func(*config.Secret) func() (string, error), borrowed *datastore.Borrowed) (trial datastore.Trial, rights string, err error) {
	d, err := Open(file, secret, borrowed)
	if err != nil {
		return trial, "", errBlock{err}
	}
	defer d.Close()
	trial, err = d.Try(ctx)
	return trial, d.Rights(), err
}

// Open returns a datastore without a data directory, which neither reads nor writes the files of an agent.
func Open(file config.Datastore, secret func(*config.Secret) func() (string, error), borrowed *datastore.Borrowed) (*datastore.Datastore, error) {
	return datastore.New(datastore.Config{File: file, Secret: secret, Borrowed: borrowed, Log: hclog.NewNullLogger()})
}

// Borrow tries the logins that a server itself offers, and reports whether one works. Otherwise it leaves the block as it was.
func (d *Dialog) Borrow(ctx context.Context, server datastore.Found) (trial datastore.Trial, admitted bool) {
	before := *d.Block
	for _, login := range server.Borrow(ctx) {
		d.Borrowed = login
		login.Apply(d.Block)
		if before.TLS != nil && filepath.IsAbs(d.Block.Address) && !filepath.IsAbs(before.Address) { // the flags ask for the port
			*d.Block, d.Borrowed = before, nil
			continue
		}
		trial, _, err := d.Try(ctx)
		if err != nil && before.TLS == nil && !filepath.IsAbs(d.Block.Address) && speaksTLS(ctx, d.Block.Address) {
			login.TLS = true
			trial, _, err = d.Try(ctx)
		}
		if errors.Is(err, redis.ErrNoSentinel) && d.findSentinel(ctx, err) == nil {
			before.Sentinel = d.Block.Sentinel
			trial, _, err = d.Try(ctx)
		}
		if err == nil {
			return trial, true
		}
		*d.Block, d.Borrowed, d.Harm = before, nil, cmp.Or(d.Harm, login.Harm(err))
		if login.FromDefinition() {
			d.stale = err
		}
		if ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded) {
			break
		}
	}
	return trial, false
}

// LogIn connects to the datastore. After each failure it prompts for the missing credentials, TLS files or Sentinel, and retries.
func (d *Dialog) LogIn(ctx context.Context) (datastore.Trial, error) {
	store := d.Block
	for logins := 0; ; {
		trial, rights, err := d.Try(ctx)
		switch {
		case err == nil || ctx.Err() != nil || errors.As(err, new(errBlock)) || errors.Is(err, datastore.ErrUnsupported):
			return trial, err
		case errors.Is(err, datastore.ErrDown):
			return trial, fmt.Errorf("%w\n  Start the datastore, or correct --address", err)
		case errors.Is(err, redis.ErrNoSentinel):
			err = d.findSentinel(ctx, err)
		case errors.Is(err, redis.ErrSentinelName), errors.Is(err, datastore.ErrLoginDelayed): // another login would not help
			return trial, err
		case store.TLS == nil && speaksTLS(ctx, store.Address):
			err = d.askForTLS(ctx)
		case errors.As(err, new(*tls.CertificateVerificationError)):
			return trial, fmt.Errorf("%w\n  Check --tls-ca-file.\n"+
				"  If only the host name is wrong, use the certificate's name in --address, or give --tls-verify ca", err)
		case errors.Is(err, context.DeadlineExceeded): // another login would not help
			return trial, fmt.Errorf("%s\n  The server may hang, or a firewall may drop the packets", datastore.Cause(err))
		case !d.Interactive || logins == maxLogins:
			flags := "--user and --password-file"
			if errors.Is(err, redis.ErrSentinel) {
				flags = "--sentinel-user and --sentinel-password-file"
			}
			if d.stale != nil && store.Password == nil {
				err = fmt.Errorf("not checked, because the login in its container's definition does not work: %s", datastore.Cause(d.stale))
			}
			return trial, fmt.Errorf("%s\nIf the login is the cause, give another with %s. %s", withoutHint(err), flags, d.rightsText(rights))
		default:
			d.Say("%s", withoutHint(err))
			if logins == 0 {
				d.Say("%s", d.rightsText(rights))
				if d.BeforePrompt != nil {
					d.BeforePrompt()
				}
			}
			logins++
			err = d.askForLogin(ctx, errors.Is(err, redis.ErrSentinel))
		}
		if err != nil {
			return trial, err
		}
	}
}

// withoutHint returns the error text without the advice to check config keys, because no config file exists.
func withoutHint(err error) string {
	if datastore.BlamesLogin(err) {
		return datastore.Cause(err)
	}
	return err.Error()
}

func (d *Dialog) rightsText(rights string) string {
	if rights == "" {
		return ""
	}
	return d.RightsIntro + "\n  " + strings.ReplaceAll(rights, "\n", "\n  ")
}

func (d *Dialog) askForLogin(ctx context.Context, ofSentinel bool) (err error) {
	store := d.Block
	where, user, secret, file := store.Driver, &store.User, &store.Password, passwordFile
	if ofSentinel {
		where, user, secret, file = "Sentinel", &store.Sentinel.User, &store.Sentinel.Password, sentinelFile
	}
	if *user, err = d.Ask(ctx, "User in "+where+" (Enter for none):"); err != nil {
		return err
	}
	password, err := d.AskSecret(ctx, "Password:")
	*secret = d.Passwords.Keep(file, password)
	return err
}

// findSentinel adds a Sentinel to the block. It uses the local Sentinel that belongs to the server, and otherwise prompts for an
// address. If it gets no address, it returns the error in the argument "missing".
func (d *Dialog) findSentinel(ctx context.Context, missing error) error {
	if near := d.nearSentinel(ctx); near != nil {
		d.sentinel.Address, d.sentinel.Container, d.sentinel.Unit = near.Address, near.Container, near.Unit
	} else if !d.Interactive {
		return missing
	}
	for d.sentinel.Address == "" {
		address, err := d.Ask(ctx, "Sentinel watches this server. Address of a Sentinel, as HOST:PORT:")
		if err != nil || address == "" {
			return cmp.Or(err, missing)
		}
		conn, err := (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, "tcp", address)
		if err != nil {
			d.Say("%v", err)
			continue
		}
		_ = conn.Close()
		d.sentinel.Address = address
	}
	d.Block.Sentinel = &d.sentinel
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

func (d *Dialog) askForTLS(ctx context.Context) error {
	store := d.Block
	if !d.Interactive {
		return fmt.Errorf("%s uses TLS\n  Give --tls-ca-file.\n"+
			"  If the server requires a client certificate, also give --tls-cert-file and --tls-key-file", store.Address)
	}
	d.Say("%s uses TLS.", store.Address)
	files := &config.DatastoreTLS{}
	for _, q := range []struct {
		question string
		file     *string
	}{{"File with its root certificates (Enter for the system's):", &files.CAFile},
		{"File with a certificate for the agent (Enter for none):", &files.CertFile}, {"File with its key:", &files.KeyFile}} {
		if q.file == &files.KeyFile && files.CertFile == "" {
			break
		}
		answer, err := d.Ask(ctx, q.question)
		if err != nil {
			return err
		}
		*q.file = absolute(answer)
	}
	store.TLS = files
	return nil
}
