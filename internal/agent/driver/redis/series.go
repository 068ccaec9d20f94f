package redis

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

func (s *server) release() release.Release {
	if version := s.Info.text("valkey_version"); version != "" {
		return release.Release{Product: flavorValkey, Version: version}
	}
	return release.Release{Product: flavorRedis, Version: s.Info.text("redis_version")}
}

// judgeSeries reports a replica that is too old for its source. While its link is up, that harms only the next full sync.
func judgeSeries(a *answers, f *driver.Facts) {
	const reconnect = 10 // the seconds in which a replica may still be asking for a partial sync
	own := a.Own
	if a.Primary == nil || a.chained() || !own.release().TooOldFor(a.Primary.release()) {
		return
	}
	why := reason.New(record.ReasonTooOld, "it runs %s, and may be unable to load the dump of its primary %s, which runs %s",
		own.release().SeriesName(), reason.Named(own.upstream()), a.Primary.release().SeriesName())
	f.NeedsOperator(record.ObstacleRisk, why.Advise("Upgrade it to %s, because a failed full sync leaves it empty. Until then, keep it from becoming the primary: "+
		"run CONFIG SET replica-priority 0 on it, and in Redis Cluster CONFIG SET cluster-replica-no-failover yes.", a.Primary.release().SeriesName()))
	down := own.Info.number("master_link_down_since_seconds")
	if down < 0 { // it has never been connected
		down = own.Info.number("uptime_in_seconds")
	}
	if own.Info.text("master_link_status") != "up" && !own.Info.is("master_sync_in_progress") && !a.LoginRejected && down >= reconnect {
		f.Status, f.Reasons = "", slices.DeleteFunc(slices.Clone(f.Reasons), func(r record.NodeReason) bool {
			return r.Key == record.ReasonNotReplicating || r.Key == record.ReasonReplicationError
		})
		f.Degrade(wire.StatusUnhealthy, reason.Errorf("it is not connected; %w", why).Advise("upgrade it to %s", a.Primary.release().SeriesName()))
	}
}

// readReplicas asks the primary's connected replicas and any further ones for their releases and priorities. It leaves out a replica that
// does not answer, and fails if such a replica is connected, and another is newer than the primary.
func (r *redis) readReplicas(ctx context.Context, own *server, further []string) (replicas []release.Replica, err error) {
	ctx, cancel := briefContext(ctx)
	defer cancel()
	addresses := further
	if len(further) == 0 { // Sentinel and Cluster know their replicas by better addresses
		addresses = own.replicaAddresses()
	}
	for i, theirs := range driver.Each(addresses, func(address string) *server {
		theirs, _ := readInfo(ctx, r.servers.Get(address)) // nil if the replica does not answer
		return theirs
	}) {
		if theirs != nil {
			replicas = append(replicas, release.Replica{Name: addresses[i], Release: theirs.release(), Priority: theirs.Info.number("slave_priority")})
		} else if slices.Contains(own.replicaAddresses(), addresses[i]) {
			err = reason.Errorf("a replica runs a later series than its primary, and replica %s does not tell whether it could follow", reason.Unfit(addresses[i]))
		}
	}
	if !slices.ContainsFunc(replicas, func(replica release.Replica) bool { return own.release().TooOldFor(replica.Release) }) {
		return replicas, nil
	}
	return replicas, err
}

// checkSentinelsChoice returns a driver.StrandsError if Sentinel could promote a replica that another one cannot follow. Sentinel learns
// of a changed priority within seconds, so the check uses both its view and that of the servers.
func (r *redis) checkSentinelsChoice(ctx context.Context, own *server, g *group) error {
	var addresses []string
	known := map[string]int64{}
	for _, entry := range g.Replicas {
		addresses = append(addresses, entry.address())
		if !isDown(entry) {
			known[entry.address()] = entry.number("slave-priority")
		}
	}
	replicas, err := r.readReplicas(ctx, own, addresses)
	bySentinel := slices.Clone(replicas)
	for i := range bySentinel {
		bySentinel[i].Priority = known[bySentinel[i].Name]
	}
	if s := release.MayStrand(own.release(), replicas, release.ByPriority); s != nil || err != nil {
		return cmp.Or(driver.Strands(s), err)
	}
	if s := release.MayStrand(own.release(), bySentinel, release.ByPriority); s != nil { // a short wait ends this
		return reason.Errorf("the Sentinel could still promote %s, which %s could not follow", reason.Named(s.Successor.Name), reason.Named(s.Stranded.Name))
	}
	return nil
}

// withoutStranding returns the members that all replicas of this primary could follow. It returns a driver.StrandsError if each member
// that could get the role would strand a replica.
func (r *redis) withoutStranding(ctx context.Context, own *server, c *cluster, wanted []member) ([]member, error) {
	var addresses []string
	for _, m := range c.where(func(m *member) bool { return m.primary == c.self.id }) {
		addresses = append(addresses, m.address)
	}
	replicas, err := r.readReplicas(ctx, own, addresses)
	if err != nil {
		return nil, err
	}
	for i, replica := range replicas {
		if !slices.ContainsFunc(wanted, func(m member) bool { return m.address == replica.Name }) {
			replicas[i].Priority = 0
		}
	}
	if s := release.MayStrand(own.release(), replicas, release.ByDriver); s != nil {
		return nil, driver.Strands(s)
	}
	return slices.DeleteFunc(wanted, func(m member) bool {
		return slices.ContainsFunc(replicas, func(r release.Replica) bool {
			return r.Name == m.address && release.Strands(own.release(), r, replicas) != nil
		})
	}), nil
}

// CheckSuccessors implements driver.SuccessorChecker.
func (r *redis) CheckSuccessors(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	own, err := readInfo(ctx, r.own())
	if err != nil {
		return err
	}
	replicas, err := r.readReplicas(ctx, own, nil)
	return cmp.Or(driver.Strands(release.MayStrand(own.release(), replicas, release.ByCommand)), err, r.checkAllAfterResharding(ctx, own))
}

// dumpFormats has the version of the dump's format that some series write. None reads a later one, and Valkey reads none of Redis 7.4 or later.
var dumpFormats = map[string]map[string]int{
	flavorRedis:  {"6.2": 9, "7.0": 10, "7.2": lastSharedFormat, "7.4": 12, "8.0": 12, "8.2": 12, "8.4": 12, "8.6": 13, "8.8": 14},
	flavorValkey: {"7.2": lastSharedFormat, "8.0": lastSharedFormat, "8.1": lastSharedFormat, "9.0": firstValkeyFormat, "9.1": firstValkeyFormat},
}

const lastSharedFormat, firstValkeyFormat = 11, 80

// StartsAs implements driver.Upgrader.
func (r *redis) StartsAs(ctx context.Context, f driver.Facts, next release.Release) error {
	now, format, what := release.Reported(Kind.Name, f.Attributes, f.StoreVersion), 0, "the dump that the server saves when it stops"
	for series, writes := range dumpFormats[now.Product] {
		if f.Attributes["persistence"] == "rdb" && !now.Behind(now.At(series)) {
			format = max(format, writes)
		}
	}
	if known := r.known.Load(); known != nil && known.process.PID != 0 {
		own, err := readSettings(ctx, r.own())
		if err == nil && own.Settings["rdb-version-check"] == "relaxed" && next.Product == flavorValkey {
			return nil
		}
		if err == nil && own.Info.is("aof_enabled") { // an earlier release may have written its first file
			if paths := journalFiles(known.view, own.values()); len(paths) > 0 {
				format, what = formatOf(known.view, paths[0]), "the server's append-only file"
			}
		}
	}
	foreign := next.Product == flavorValkey && format > lastSharedFormat && format < firstValkeyFormat
	if reads := dumpFormats[next.Product][next.Series()]; reads > 0 && (reads < format || foreign) {
		return driver.WontStart(reason.Errorf("%s cannot load %s", next.SeriesName(), what))
	}
	return nil
}

// CheckUpgrade implements driver.Upgrader.
func (r *redis) CheckUpgrade(_ context.Context, f driver.Facts, next release.Release) error {
	const mended = "7.2.7" // the first release of Redis 7.2 whose Cluster works beside members of Redis 6
	early := next.Product == flavorRedis && next.Series() == "7.2" && len(release.Numbers(next.Version)) > 2 && release.Older(next.Version, mended)
	if early && f.Attributes["topology"] == "cluster" && release.Older(f.StoreVersion, "7.0") {
		return reason.Errorf("%s cannot talk to the members of a Cluster that still run Redis 6", next).Advise("upgrade to %s or later", mended)
	}
	if f.PlainReplication {
		return reason.Text("without Sentinel or Cluster, no replica can take over from the old primary").
			Advise("%s; begin with the replicas", release.ByHold)
	}
	return nil
}

var (
	wholeVersion = regexp.MustCompile(`^\d{1,3}\.\d{1,3}\.\d{1,3}$`)
	// buildID matches the text that joins the version, the time of the build and the commit. Valkey's begins with its name.
	buildID = regexp.MustCompile(`(valkey)?(\d+\.\d+\.\d[\w.-]*\d[0-9a-f]{8})$`)
)

// releaseIn implements driver.Kind.ReleaseIn. The program also has the versions in which its commands first appeared.
func releaseIn(texts []string) (r release.Release) {
	for _, text := range texts {
		build := buildID.FindStringSubmatch(text)
		for i := 0; build != nil && i < len(texts); i++ {
			if v := texts[i]; wholeVersion.MatchString(v) && strings.HasPrefix(build[2], v) && len(v) > len(r.Version) {
				r = release.Release{Product: cmp.Or(build[1], flavorRedis), Version: v}
			}
		}
	}
	return r
}
