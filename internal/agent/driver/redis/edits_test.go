package redis

import "testing"

func TestTheDigestOfSettingsChangesWithAValueButNotWithTheRole(t *testing.T) {
	digest := func(timeout, primary string) string {
		return settingsDigest(&server{Info: fields{"redis_version": "7.0.15"}, Settings: fields{"timeout": timeout, "replicaof": primary, "slaveof": primary}})
	}
	if digest("0", "") == digest("77", "") {
		t.Error("want another digest after CONFIG SET timeout")
	}
	if digest("0", "") != digest("0", "127.0.0.1 6380") {
		t.Error("want the same digest after REPLICAOF")
	}
}
