package mongo

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/x/mongo/driver"
	"go.mongodb.org/mongo-driver/v2/x/mongo/driver/description"
	"go.mongodb.org/mongo-driver/v2/x/mongo/driver/topology"

	"github.com/replicante-io/playbooks/store"
)

// Labels and codes of MongoDB's errors (src/mongo/base/error_codes.yml; the transactions and retryable writes
// specifications of drivers).
const (
	labelTransient = "TransientTransactionError"
	labelUnknown   = "UnknownTransactionCommitResult"

	codeBadValue             = 2
	codeUnauthorized         = 13
	codeOverflow             = 15 // a document is nested too deeply
	codeAuthenticationFailed = 18
	codeIllegalOperation     = 20
	codeInvalidBSON          = 22
	codeNamespaceExists      = 48
	codeDollarPrefixed       = 52 // a field name starts with $
	codeInterrupted          = 11601
	codeNoSuchTransaction    = 251 // occurs when a new leader has killed the previous leader's sessions
	codeOutOfDiskSpace       = 14031
	codeDocumentTooLarge     = 10334
	codeUpdateTooLarge       = 17419
	codeReplaceTooLarge      = 17420
)

// unavailableCodes lists the retryable error codes. They mean that the server is no longer primary, is shutting down, is overloaded,
// ran out of time, or dropped a cursor or snapshot that was being read.
var unavailableCodes = []int{
	6, 7, 24, 43, 50, 64, 89, 91, 112, 133, 134, 175, 189, 202, 237, 239, 246, codeNoSuchTransaction, 262, 290, 365,
	9001, 10058, 10107, 11600, codeInterrupted, 11602, 13435, 13436,
}

// unavailableLabels lists the error labels that MongoDB drivers treat as retryable.
var unavailableLabels = []string{labelTransient, labelUnknown, driver.RetryableWriteError, driver.ErrSystemOverloadedError, driver.ErrRetryableError}

func hasCode(err error, codes ...int) bool {
	var server mongo.ServerError
	return errors.As(err, &server) && slices.ContainsFunc(codes, server.HasErrorCode)
}

func hasLabel(err error, label string) bool {
	var labeled mongo.LabeledError
	return errors.As(err, &labeled) && labeled.HasErrorLabel(label)
}

// translate wraps a driver error in the matching error of package store, and adds advice for the operator.
func translate(err error) error {
	if err == nil {
		return nil
	}
	for _, known := range []error{store.ErrStaleTerm, store.ErrConflict, store.ErrNotFound, store.ErrExists, store.ErrUnavailable, store.ErrUnusable, store.ErrNotStorable, store.ErrKeyReused} {
		if errors.Is(err, known) {
			return err
		}
	}
	switch {
	case errors.Is(err, mongo.ErrNoDocuments):
		return store.ErrNotFound
	case hasCode(err, codeAuthenticationFailed):
		return fmt.Errorf("%w: MongoDB refuses the user or its password: check both in store.url, and authSource, the database that the user was created in: %w", store.ErrUnusable, err)
	case hasCode(err, codeUnauthorized):
		return fmt.Errorf("%w: the MongoDB user in store.url lacks a privilege: grant it the role readWrite on the database: %w", store.ErrUnusable, err)
	case hasCode(err, codeIllegalOperation):
		return fmt.Errorf("%w: %s: %w", store.ErrUnusable, standalone, err)
	case hasCode(err, codeDocumentTooLarge, codeUpdateTooLarge, codeReplaceTooLarge):
		return fmt.Errorf("%w: it has grown over 16 MiB, which is MongoDB's document size limit: %w", store.ErrNotStorable, err)
	case hasCode(err, codeBadValue, codeOverflow, codeInvalidBSON, codeDollarPrefixed):
		return fmt.Errorf("%w: %w", store.ErrNotStorable, err)
	case hasCode(err, codeOutOfDiskSpace):
		return fmt.Errorf("the disk of MongoDB's primary is full, make room on it: %w: %w", store.ErrUnavailable, err)
	case errors.As(err, new(topology.ServerSelectionError)):
		return fmt.Errorf("%w: %w", store.ErrUnavailable, noPrimaryError{err})
	case unavailable(err):
		return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	return err
}

// noPrimaryError replaces the driver's dump of all that it knows about the members.
type noPrimaryError struct{ error }

func (e noPrimaryError) Unwrap() error { return e.error }

func (e noPrimaryError) Error() string {
	selection, _ := errors.AsType[topology.ServerSelectionError](e.error)
	var members []string
	for _, server := range selection.Desc.Servers {
		state := "answers"
		if server.Kind == description.Unknown {
			state = "does not answer"
		}
		if other, is := errors.AsType[x509.HostnameError](server.LastError); is && len(other.Certificate.DNSNames) > 0 {
			state = "has a certificate for " + strings.Join(other.Certificate.DNSNames, " and ")
		} else if cause := server.LastError; cause != nil {
			for errors.Unwrap(cause) != nil {
				cause = errors.Unwrap(cause)
			}
			state += " (" + cause.Error() + ")"
		}
		members = append(members, server.Addr.String()+" "+state)
	}
	slices.Sort(members)
	return strings.TrimSuffix("MongoDB has no primary: "+strings.Join(members, ", "), ": ")
}

// unavailable reports whether trying again, later or on another server, may help.
func unavailable(err error) bool {
	var selection topology.ServerSelectionError
	var connection topology.ConnectionError
	var write mongo.WriteException
	// This interface matches the error that the driver returns after another failed operation has cleared the connection pool.
	var pool interface{ Retryable() bool }
	switch {
	case errors.Is(err, context.Canceled), mongo.IsTimeout(err), mongo.IsNetworkError(err),
		errors.Is(err, mongo.ErrClientDisconnected), errors.As(err, &selection), errors.As(err, &connection), errors.As(err, &pool) && pool.Retryable():
		return true
	case errors.As(err, &write) && write.WriteConcernError != nil:
		return true
	}
	return slices.ContainsFunc(unavailableLabels, func(label string) bool { return hasLabel(err, label) }) || hasCode(err, unavailableCodes...)
}
