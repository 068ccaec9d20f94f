//go:build outside

package containers

import (
	"slices"
	"strings"
	"testing"
)

const (
	editTag     = "IMAGE=redis:7.2.11; define"
	withLimit   = "ARGS+=' --maxmemory ${LIMIT}'; "
	localImages = "$engine images --no-trunc --digests --format '{{.Repository}} {{.Tag}} {{.ID}}' | sort"
)

// upgrades begin with Redis 7.2.8.
var upgrades = []struct {
	name    string
	kinds   []kind
	stage   string
	then    string // happens after the join
	version string // empty if the run must be refused
	harm    string // the outcome if the user creates the container again in spite of the refusal; empty if that is not tried
}{
	{"edited tag", defined, "start", editTag, "7.2.11", ""},
	{"moved tag", defined, "IMAGE=redis:7.2; start", "move-tag redis 7.2 7.2.11", "7.2.11", ""},
	{"tag moved to another series", defined, "IMAGE=redis:7.2; start", "move-tag redis 7.2 8.8", "", ""},
	{"changed data mount", defined, "start", "mkdir $home/other; MOUNTS=$home/other:/data; " + editTag, "", "lost"},
	{"variable in a file", []kind{compose}, withLimit + "mkdir $home; echo LIMIT=1gb >$home/.env; start", editTag, "7.2.11", ""},
	{"unset variable", []kind{compose}, withLimit + "LIMIT=1gb start", editTag, "", "down"},
	{"file that others may write", []kind{compose}, "start", editTag + "; chmod o+w $home/compose.yaml", "", ""},
	{"no definition", []kind{docker}, "IMAGE=redis:7.2; start", "move-tag redis 7.2 7.2.11", "", ""},
}

func TestAnUpgradeMovesToTheImageThatTheDefinitionNames(t *testing.T) {
	onEach(t, []kind{compose, quadlet, docker}, func(m machine) {
		for _, u := range upgrades {
			if !slices.Contains(u.kinds, m.kind) {
				continue
			}
			m.subtest(u.name, func(m machine) {
				m.do(u.stage + "; write")
				c := m.joinAlone(allowAll)
				const imageOfContainer = "$engine inspect -f '{{.Image}}' $container"
				old, tag := m.do(imageOfContainer), m.do("echo $registry/$IMAGE")
				m.do(u.then)

				images := m.do(localImages)
				plan, exit := c.core.try("replictl plan builtin.upgrade -c " + c.name)
				if exit != 0 && u.version != "" {
					m.t.Errorf("want a plan that is ready; got:\n%s", plan)
				}
				m.want(localImages, images)

				if u.version == "" {
					c.wantRefusal("builtin.upgrade", m)
					// If the local tag had moved, a crash would start the refused image.
					m.want("$engine image inspect -f '{{.Id}}' "+tag, old)
				} else {
					c.run("builtin.upgrade", done)
					m.want("version", u.version)
					m.want("$engine image inspect -f '{{.Id}}' "+old, old)
				}
				m.want("outcome", "kept")
				if u.harm != "" {
					m.try("recreate")
					m.want("outcome", u.harm)
				}
			})
		}
	})
}

func TestAfterAnImageThatDoesNotStartTheWayBackWorks(t *testing.T) {
	onEach(t, defined, func(m machine) {
		m.do(`start; write
			for tag in broken-1 broken-2; do
				printf 'FROM %s\nENV A=%s\nENTRYPOINT ["false"]\n' $registry/redis:7.2.11 $tag | $engine build -q -t $registry/redis:$tag -
			done`)
		c := m.joinAlone(allowAll)
		for _, tag := range []string{"broken-1", "broken-2"} {
			m.do("IMAGE=redis:" + tag + "; define")
			c.run("builtin.upgrade", failed)
			if shown, _ := c.core.try("replictl run get last -c " + c.name); tag == "broken-1" && !strings.Contains(shown, "To go back, name that image") {
				m.t.Errorf("want the way back in the error; got %s", shown)
			}
		}
		m.do("IMAGE=redis:replicante-previous; define")
		c.run("builtin.upgrade -p version=7.2.8", done)
		m.want("version; outcome", "7.2.8\nkept")
	})
}
