package redis

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestAReplicaHasGivenUpOnlyIfItsTriesKeepFailing(t *testing.T) {
	// A letter is a status check, 10 s after the last: the link is down, the primary prepares a copy, the replica copies, or it streams.
	for checks, want := range map[string]string{"dddd": "", "ddddd": neverConnects, "dddsddd": "", "dppppppd": "", "cccccccc": "", "cdcd": "", "cdcdc": neverSyncs, "cscsc": ""} {
		var w linkWatch
		var got string
		for i, state := range checks {
			a := &answers{Own: &server{Info: fields{"master_host": "a", "master_port": "1"}}, Primary: &server{Address: "a:1", Info: fields{}}}
			a.Own.Info["master_link_status"], a.Own.Info["master_sync_in_progress"] = map[rune]string{'s': "up"}[state], map[rune]string{'c': "1"}[state]
			a.Primary.Info["slave0"] = map[rune]string{'p': "ip=b,port=1,state=wait_bgsave"}[state]
			got = w.observe(a, time.Unix(int64(10*i), 0))
		}
		if got != want {
			t.Errorf("%s: want %q; got %q", checks, want, got)
		}
	}
}

func TestOnlyTheNamesOfCommandsComeOutOfAnAppendOnlyFile(t *testing.T) {
	command := func(words ...string) string {
		text := "*" + strconv.Itoa(len(words)) + "\r\n"
		for _, word := range words {
			text += "$" + strconv.Itoa(len(word)) + "\r\n" + word + "\r\n"
		}
		return text
	}
	for text, want := range map[string]string{
		command("SET", "a", command("del", "b")) + "#TS:1\r\n" + command("set", "c", "") + command("FLUSHALL"): "set flushall",
		command("set", "a", "b") + "*2\r\n$8\r\nflu":                                                           "set",
		"REDIS0010" + command("set"):                                                                           "",
	} {
		if got := strings.Join(commandsIn(strings.NewReader(text)), " "); got != want {
			t.Errorf("%q: want %q; got %q", text, want, got)
		}
	}
}

func FuzzCommandsIn(f *testing.F) {
	f.Add("*2\r\n$3\r\nset\r\n$-1\r\n#\n")
	f.Fuzz(func(_ *testing.T, text string) { commandsIn(strings.NewReader(text)) })
}
