package calendar

import (
	"archive/zip"
	"bytes"
	_ "embed"
	"errors"
	"io"
	"maps"
	"slices"
	"time"
)

// zoneinfo is a copy of Go's time zone database. Embedding it makes all replicas of a version agree, even if their machines have
// different tzdata packages. Importing time/tzdata is not enough, because time.LoadLocation prefers the machine's database.
//
//go:generate cp $GOROOT/lib/time/zoneinfo.zip zoneinfo.zip
//go:embed zoneinfo.zip
var zoneinfo []byte

// ErrZone means that a time zone name is unknown.
var ErrZone = errors.New("is not a known time zone; use a name such as Europe/Rome or UTC")

// zones maps each zone name to its file in the embedded database.
var zones = readIndex()

func readIndex() map[string]*zip.File {
	files := map[string]*zip.File{}
	all, err := zip.NewReader(bytes.NewReader(zoneinfo), int64(len(zoneinfo)))
	if err != nil {
		panic("the program has no time zones: " + err.Error())
	}
	for _, file := range all.File {
		files[file.Name] = file
	}
	return files
}

// ZoneNames returns the names of the time zones in the program's database, sorted.
func ZoneNames() []string { return slices.Sorted(maps.Keys(zones)) }

// ParseZone returns the time zone with an IANA name. If the embedded database lacks the zone, it falls back to the machine's database.
func ParseZone(name string) (*time.Location, error) {
	switch name {
	case "", "Local": // Local differs from machine to machine
		return nil, ErrZone
	case "UTC":
		return time.UTC, nil
	}
	zone, err := readZone(name)
	if err != nil {
		zone, err = time.LoadLocation(name)
	}
	if err != nil {
		return nil, ErrZone
	}
	return zone, nil
}

func readZone(name string) (*time.Location, error) {
	file := zones[name]
	if file == nil {
		return nil, ErrZone
	}
	content, err := file.Open()
	if err != nil {
		return nil, err
	}
	defer func() { _ = content.Close() }()
	data, err := io.ReadAll(content)
	if err != nil {
		return nil, err
	}
	return time.LoadLocationFromTZData(name, data)
}
