package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

const metadataVersion = "metadata.version"

// levels has the highest level of metadata.version that each series supports. The protocol reports only the levels.
var levels = []struct {
	series string
	level  int16
}{
	{"3.0", 1}, {"3.1", 2}, {"3.2", 3}, {"3.3", 7}, {"3.4", 8}, {"3.5", 11}, {"3.6", 14}, {"3.7", 19}, {"3.8", 20}, {"3.9", 21},
	{"4.0", 25}, {"4.1", 27}, {"4.2", 29}, {"4.3", 30},
}

// levelOf returns 0 for an unknown series.
func levelOf(series string) int16 {
	for _, l := range levels {
		if l.series == series {
			return l.level
		}
	}
	return 0
}

func levelName(level int16) string {
	for _, l := range levels {
		if level < l.level {
			return fmt.Sprintf("an early level of %s", l.series)
		} else if level == l.level {
			return l.series
		}
	}
	return fmt.Sprint("level ", level)
}

// features has the cluster's level of metadata.version, and the highest that this server supports. Each is 0 if it is unknown.
type features struct{ Finalized, Supported int16 }

func askVersions(ctx context.Context, from kmsg.Requestor) (*kmsg.ApiVersionsResponse, error) {
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = "repliagent", "1"
	versions, err := request.RequestWith(ctx, from)
	if err != nil {
		return nil, err
	}
	return versions, refusal("ApiVersions", versions.ErrorCode)
}

func readFeatures(ctx context.Context, from kmsg.Requestor) (f features, err error) {
	versions, err := askVersions(ctx, from)
	if err != nil {
		return f, err
	}
	for _, supported := range versions.SupportedFeatures {
		if supported.Name == metadataVersion {
			f.Supported = supported.MaxVersion
		}
	}
	for _, finalized := range versions.FinalizedFeatures {
		if finalized.Name == metadataVersion {
			f.Finalized = finalized.MaxVersionLevel
		}
	}
	return f, nil
}

func at(version string) release.Release {
	return release.Release{Product: "kafka", Version: version}
}

// judgeFeatures reports a metadata.version that lags. The command names a broker, so only brokers report it.
func judgeFeatures(a answers, f *driver.Facts) {
	now := at(a.Node.Version)
	stable := cmp.Or(levelOf(now.Series()), a.Features.Supported) // a server may also support levels that are still in development
	if a.Features.Finalized == 0 || a.Features.Finalized >= stable || !a.Node.Broker || len(a.Cluster.Brokers) == 0 {
		return
	}
	first := slices.MinFunc(a.Cluster.Brokers, func(a, b kmsg.DescribeClusterResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) })
	// The flag --release-version would also raise kraft.version, and fails as a whole if the voters are static.
	flag := fmt.Sprintf("--feature %s=%d", metadataVersion, stable)
	f.Unfinalized = &record.Unfinalized{Setting: metadataVersion, Value: levelName(a.Features.Finalized), Where: "on any broker",
		Command: "kafka-features.sh --bootstrap-server " + escape.Shell(addressOf(a.Cluster, first.NodeID)) + " upgrade " + flag,
		GivesUp: "Once it is raised, no node can go back to the earlier series."}
}

// StartsAs implements driver.Upgrader.
func (k *kafka) StartsAs(ctx context.Context, f driver.Facts, next release.Release) error {
	if !at(f.StoreVersion).OtherSeries(next) {
		return nil
	}
	switch has, err := readFeatures(ctx, k.own()); {
	case err != nil:
		return err
	case has.Finalized == 0:
		return errors.New("the server does not tell its " + metadataVersion)
	case !next.Known():
		return errors.New("this agent does not know which " + metadataVersion + " that series accepts")
	case has.Finalized > levelOf(next.Series()):
		return driver.WontStart(reason.Errorf("%s is %s, which %s does not know", metadataVersion, levelName(has.Finalized), next.SeriesName()))
	case has.Finalized < levelOf("3.3") && !next.Behind(at("4.0")):
		return driver.WontStart(reason.Errorf("%s is %s, and %s needs at least 3.3", metadataVersion, levelName(has.Finalized), next.SeriesName()).
			Advise("first raise it with kafka-features.sh upgrade"))
	}
	return nil
}

// CheckUpgrade implements driver.Upgrader. Kafka needs nothing more.
func (k *kafka) CheckUpgrade(context.Context, driver.Facts, release.Release) error { return nil }

var clientsName = regexp.MustCompile(`^kafka-clients-(\d[\d.]*\d(?:-ccs|-ce|-SNAPSHOT)?)\.jar$`)

// jarDirs returns the directories in which the next start may find Kafka's own jars.
func jarDirs(l *needs.List) []string {
	dirs := driver.BesideWrapper(l, "libs")
	for entry := range strings.SplitSeq(cmp.Or(l.Next.Flag("-cp", "-classpath", "--class-path"), l.Next.Env["CLASSPATH"]), ":") {
		if name := filepath.Base(entry); name == "*" || clientsName.MatchString(name) {
			dirs = append(dirs, filepath.Dir(l.Next.Path(entry)))
		}
	}
	return dirs
}
