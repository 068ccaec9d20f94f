package contexts

import (
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"
)

// devPath returns the file with the contexts of replicore dev, next to the user's file at path. The dev that was ready last has the name Dev.
// Other running ones get their names from devName.
func devPath(path string) string { return path + "." + Dev }

// IsDev reports whether a context of this name belongs to replicore dev.
func IsDev(name string) bool { return name == Dev || strings.HasPrefix(name, Dev+"-") }

func devName(context Context) string {
	parsed, err := url.Parse(context.Server)
	if err != nil {
		return Dev + "-other"
	}
	return Dev + "-" + parsed.Port()
}

// ReadAll is like Read, but adds the contexts of replicore dev. Do not write what it returns. The context of a killed dev counts as long as
// its certificates exist.
func ReadAll(path string) (File, error) {
	file, err := Read(path)
	if err != nil || path == "" {
		return file, err
	}
	dev, err := Read(devPath(path))
	for name, context := range dev.Contexts {
		if _, gone := os.Stat(context.CAFile); gone == nil {
			file.Set(name, context)
		}
	}
	return file, err
}

// WriteDev makes the context of a replicore dev that is ready now. Others that still run get other names.
func WriteDev(path string, context Context) error {
	before, _ := Read(devPath(path)) // an unreadable file is replaced
	now := File{}
	for _, other := range before.Contexts {
		if other.Server != context.Server && answers(other) {
			now.Set(devName(other), other)
		}
	}
	now.Set(Dev, context)
	if err := now.Write(devPath(path)); err != nil {
		return fmt.Errorf("%w; to have them elsewhere, set %s", err, variable)
	}
	return nil
}

// answers reports whether something still listens at the address of a replicore dev on this machine.
func answers(context Context) bool {
	parsed, err := url.Parse(context.Server)
	if err != nil {
		return false
	}
	conn, err := net.DialTimeout("tcp", parsed.Host, time.Second)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

// DeleteDev deletes the context of a replicore dev, unless another one has replaced it. If it was the last that was ready, one that still runs
// takes its name.
func DeleteDev(path string, context Context) error {
	dev, err := Read(devPath(path))
	if err != nil {
		return err
	}
	for name, one := range dev.Contexts {
		if one != context {
			continue
		}
		delete(dev.Contexts, name)
		if len(dev.Contexts) == 0 {
			return os.Remove(devPath(path))
		}
		if next := slices.Sorted(maps.Keys(dev.Contexts))[0]; name == Dev {
			dev.Set(Dev, dev.Contexts[next])
			delete(dev.Contexts, next)
		}
		return dev.Write(devPath(path))
	}
	return nil
}
