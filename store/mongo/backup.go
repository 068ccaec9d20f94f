package mongo

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const codeSnapshotTooOld = 239

// Backup writes the store as it is at one moment, while it stays in use.
func (s *database) Backup(ctx context.Context, to io.Writer) error {
	if err := s.Ping(ctx); err != nil {
		return err
	}
	session, err := s.client.StartSession(options.Session().SetSnapshot(true))
	if err != nil {
		return err
	}
	defer session.EndSession(ctx)
	err = writeBackup(mongo.NewSessionContext(ctx, session), s.db, to)
	if hasCode(err, codeSnapshotTooOld) {
		return fmt.Errorf("the backup took longer than MongoDB keeps a snapshot: raise its parameter minSnapshotHistoryWindowInSeconds: %w", err)
	}
	return translate(err)
}

// BackupSurvivor writes all that the most recent member has, in a set without a primary. It returns the address of that member.
func (s *database) BackupSurvivor(ctx context.Context, to io.Writer) (survivor string, err error) {
	var latest memberHello
	for _, host := range s.options.Hosts {
		switch member, err := s.probe(ctx, host); {
		case err != nil:
		case member.Primary:
			return "", fmt.Errorf("%s is the primary, so an ordinary backup works: leave out --survivor", host)
		case member.Secondary && (survivor == "" || member.LastWrite.after(latest.LastWrite)):
			survivor, latest = host, member
		}
	}
	if survivor == "" {
		return "", errors.New("no member of MongoDB that has the data answers: start one, or restore an earlier backup")
	}
	client, err := s.connectTo(survivor)
	if err != nil {
		return "", err
	}
	defer func() { _ = client.Disconnect(ctx) }()
	// Without a majority, a member offers no snapshot. But nothing changes its data either.
	if err := writeBackup(ctx, client.Database(s.config.Database, options.Database().SetReadConcern(readconcern.Local())), to); err != nil {
		return "", translate(err)
	}
	if after, err := s.probe(ctx, survivor); err != nil || after.LastWrite != latest.LastWrite {
		return "", errors.Join(fmt.Errorf("%s has changed during the backup: if MongoDB has a primary again, leave out --survivor", survivor), err)
	}
	return survivor, nil
}

func writeBackup(ctx context.Context, db *mongo.Database, to io.Writer) error {
	out, _ := gzip.NewWriterLevel(to, gzip.BestSpeed) // the level is valid
	write := func(value any) error {
		raw, err := encode("the backup", value)
		if err == nil {
			_, err = out.Write(raw)
		}
		return err
	}
	header := backupHeader{Format: backupFormat, TS: record.Now()}
	first, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	if err := db.Collection("terms").FindOne(first, byID(termsID)).Decode(&header.Terms); err != nil {
		return err
	}
	if header.Terms.Schema == unfinishedSchema {
		return ErrUnfinishedCopy
	}
	header.Terms.Leaders, header.Terms.Former = nil, nil
	if err := write(header); err != nil {
		return err
	}
	for _, c := range store.Collections {
		if err := write(backupMark{c.Name}); err != nil {
			return err
		}
		if err := writeDocuments(ctx, db.Collection(c.Name), out); err != nil {
			return fmt.Errorf("back up %s: %w", c.Name, err)
		}
	}
	return out.Close()
}

func writeDocuments(ctx context.Context, collection *mongo.Collection, to io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	cursor, err := collection.Find(ctx, bson.D{})
	if err != nil {
		return err
	}
	defer func() { _ = cursor.Close(ctx) }()
	for cursor.Next(ctx) {
		if _, err := to.Write(cursor.Current); err != nil {
			return err
		}
	}
	return cursor.Err()
}
