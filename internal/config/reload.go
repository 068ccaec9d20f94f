package config

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"reflect"
	"slices"
	"syscall"

	"github.com/hashicorp/go-hclog"
)

// Hangups returns a channel that receives SIGHUP. After this call, SIGHUP no longer terminates the program.
func Hangups() <-chan os.Signal {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	return hangups
}

// Reload handles each SIGHUP until ctx ends. It first calls reloadFiles(). Then it calls read() to load the configuration, and
// applies the log level.
func Reload(ctx context.Context, hangups <-chan os.Signal, log hclog.Logger, read func() (Log, error), reloadFiles func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-hangups:
		}
		reloadFiles()
		configured, err := read()
		if err != nil {
			log.Error("cannot reload the configuration; the previous configuration stays in use", "error", err)
			continue
		}
		log.SetLevel(hclog.LevelFromString(configured.Level))
		log.Info("configuration was read again", "log_level", configured.Level)
	}
}

// reloaded lists the agent's keys that take effect without a restart.
var reloaded = []string{"actions", "actions_dir", "secrets", "probe", "health", "log.level"}

// ReloadAs compares the running configuration with a new configuration, and returns the changed keys that need a restart. The old
// datastore settings stay in effect until that restart, so ReloadAs fails if the new actions, probe or readings conflict with them.
func (a *Agent) ReloadAs(next *Agent) (restart []string, err error) {
	if a.Datastore != nil {
		for key, name := range a.Datastore.actions() {
			if _, known := next.Actions[name]; name != "" && !known {
				err = errors.Join(err, fmt.Errorf("the action %s was removed, but datastore.%s uses it until the agent restarts; restore the action, or restart the agent", name, key))
			}
		}
		if (a.Probe == nil) != (next.Probe == nil) {
			err = errors.Join(err, errors.New("probe: a reload cannot add or remove this key while a datastore is configured; restart the agent"))
		}
	}
	if next.Health != nil && a.Datastore.driver() != next.Datastore.driver() {
		err = errors.Join(err, errors.New("health: this section cannot be reloaded because datastore.driver has changed; restart the agent"))
	} else if a.Datastore != nil && a.ReadingsReport() != next.ReadingsReport() {
		err = errors.Join(err, errors.New("health.status: a reload cannot add or remove this key while the service driver is in use; restart the agent"))
	}
	return changedKeys("", reflect.ValueOf(*a), reflect.ValueOf(*next)), err
}

// changedKeys returns the keys that differ between two structs, except the keys that take effect without a restart.
func changedKeys(prefix string, before, after reflect.Value) (keys []string) {
	for i := range before.NumField() {
		key, was, is := before.Type().Field(i).Tag.Get("key"), reflect.Indirect(before.Field(i)), reflect.Indirect(after.Field(i))
		switch {
		case key == "" || slices.Contains(reloaded, prefix+key):
		case was.Kind() == reflect.Struct && is.Kind() == reflect.Struct:
			keys = append(keys, changedKeys(prefix+key+".", was, is)...)
		case !reflect.DeepEqual(before.Field(i).Interface(), after.Field(i).Interface()):
			keys = append(keys, prefix+key)
		}
	}
	return keys
}
