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

// devPath returns the path of the file for the contexts of "replicore dev". The file is next to the user's config file.
// The newest instance's context is named Dev, and the contexts of older instances are named by devName.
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

// ReadAll returns the user's contexts merged with those of "replicore dev". Do not write the result back to the config file. The
// context of a killed dev instance is included as long as its CA file exists.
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

// WriteDev saves the context of a new "replicore dev" under the name Dev. It renames the contexts of other running instances.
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
		return fmt.Errorf("%w; to use another location, set %s", err, variable)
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

// DeleteDev deletes the context of a "replicore dev" instance, unless another instance has overwritten it. If the deleted
// context was named Dev, one of the remaining contexts takes that name.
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
