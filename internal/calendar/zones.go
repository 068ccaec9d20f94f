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

// zoneinfo is the database of time zones that Go has, in lib/time. Each replica of a version has it: the packages of their machines may differ, and
// time.LoadLocation prefers those to what time/tzdata puts into a program.
//
//go:generate cp $GOROOT/lib/time/zoneinfo.zip zoneinfo.zip
//go:embed zoneinfo.zip
var zoneinfo []byte

// ErrZone is what is wrong with the name of a time zone.
var ErrZone = errors.New("is not a known time zone; use a name such as Europe/Rome or UTC")

// zones are the files of the database, by the names of their zones.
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

// ParseZone finds a time zone by its IANA name. One that only the machine knows is taken from there.
func ParseZone(name string) (*time.Location, error) {
	switch name {
	case "", "Local": // Local is another zone on each machine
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
