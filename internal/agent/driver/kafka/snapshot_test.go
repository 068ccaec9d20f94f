package kafka

import (
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

func TestTheTypeOfASettingDecidesWhetherItsValueIsShown(t *testing.T) {
	configs := []kmsg.DescribeConfigsResponseResourceConfig{
		{Name: "num.io.threads", Value: new("8"), ConfigType: kmsg.ConfigTypeInt},
		{Name: "log.retention.ms", ConfigType: kmsg.ConfigTypeLong},
		{Name: "compression.type", Value: new("zstd"), ConfigType: kmsg.ConfigTypeString},
		{Name: "plugin.token", Value: new("1234")},
		{Name: "ssl.key.password", IsSensitive: true, ConfigType: kmsg.ConfigTypePassword},
		{Name: "log.dirs", Value: new("/a,/b"), ConfigType: kmsg.ConfigTypeList},
		{Name: "metadata.log.dir", Value: new("/m"), ConfigType: kmsg.ConfigTypeString},
	}
	want := driver.Settings{"num.io.threads": driver.Public("8"), "log.retention.ms": driver.Public(""), "compression.type": driver.Public("zstd"),
		"plugin.token": driver.Private("1234"), "log.dirs": driver.Private("/a,/b"), "metadata.log.dir": driver.Private("/m")}
	for isBroker, paths := range map[bool][]string{true: {"/a", "/b"}, false: {"/m"}} {
		if got, directories := settingsOf(configs, isBroker); !maps.Equal(got, want) || !slices.Equal(directories, paths) {
			t.Errorf("want %v in %v; got %v in %v", want, paths, got, directories)
		}
	}
}

func TestANodeIsEmptyOnlyIfAllItsDirectoriesAreNew(t *testing.T) {
	snapshot := func(ids string) driver.Snapshot { // each letter is a directory; "?" has no ID
		var directories []string
		for _, id := range ids {
			directory, content := t.TempDir(), "version=1\n"
			if id != '?' {
				content += "directory.id=" + string(id) + "\n"
			}
			if err := os.WriteFile(directory+"/meta.properties", []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			directories = append(directories, " "+directory)
		}
		return driver.Snapshot{Facts: map[string]string{factDirectories: readDirectoryIDs(os.Getpid(), directories)}}
	}
	for _, c := range []struct {
		before, after string
		harms         int
	}{{"a", "a", 0}, {"a", "b", 1}, {"ab", "cd", 1}, {"ab", "cb", 0}, {"?", "a", 0}, {"ab", "c?", 0}} {
		if got := new(kafka).Review(snapshot(c.before), snapshot(c.after)); len(got) != c.harms {
			t.Errorf("from %s to %s: want %d harms; got %+v", c.before, c.after, c.harms, got)
		}
	}
}
