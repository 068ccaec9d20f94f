package jsonkeys_test

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/internal/jsonkeys"
)

func TestAKeyThatIsGivenTwiceIsNamedByItsPlace(t *testing.T) {
	for text, want := range map[string]string{
		`{}`: "", `[]`: "", `1`: "", ``: "", `{"a":{"a":{"a":1}},"b":[{"a":1},{"a":1}]}`: "", `{"a":1,"A":2}`: "",
		`{"a":1,"a":2}`: `"a"`, `{"a":[],"b":{},"a":{}}`: `"a"`, `{"a":1,"\u0061":2}`: `"a"`, `{"":1,"":2}`: `""`,
		`{"shards":[{"id":"x"},{"id":"y","lag":{"value":99999,"value":1}}]}`: `"shards[1].lag.value"`,
		`[[1,2],[{"a":1,"a":2}]]`:               `"[1][0].a"`,
		`{"a":"a","b":"b","c":{"a":"c","a":1}}`: `"c.a"`,
		`{"a":1,"a":`:                           `"a"`,
		`{"a":1,`:                               "", `}`: "", `{1:2}`: "", `{{"a","a"`: "", `{"b":1,[{"a":1,"a"`: "", // syntax errors
		`{"a":1} {"a":2}`: "",
		`{"` + strings.Repeat("x", 1000) + `":{"n":1,"n":2}}`: `x.n"`,
	} {
		err := jsonkeys.Check([]byte(text))
		if want == "" && err != nil || want != "" && (err == nil || !strings.HasSuffix(err.Error(), want+" is given twice") || len(err.Error()) > 200) {
			t.Errorf("%.80s: %v, want %s", text, err, want)
		}
	}
}

// document generates a random JSON value, and reports whether it contains a duplicate key.
func document(t *rapid.T, depth int) (text string, twice bool) {
	switch kind := rapid.IntRange(0, 3).Draw(t, "kind"); {
	case kind == 0 || depth > 3:
		return rapid.SampledFrom([]string{"1", `"a"`, `"{\"a\":1,\"a\""`, `"\\"`, "null", ` "," `}).Draw(t, "value"), false
	case kind == 1:
		var items []string
		for range rapid.IntRange(0, 3).Draw(t, "items") {
			item, inside := document(t, depth+1)
			items, twice = append(items, item), twice || inside
		}
		return "[" + strings.Join(items, ",") + "]", twice
	}
	var members []string
	seen := map[string]bool{}
	for range rapid.IntRange(0, 20).Draw(t, "members") {
		name := rapid.SampledFrom([]string{"a", "é", `"`, `\`, "{", ""}).Draw(t, "name") + strconv.Itoa(rapid.IntRange(0, 200).Draw(t, "number"))
		quoted, _ := json.Marshal(name)
		value, inside := document(t, depth+1)
		members = append(members, string(quoted)+": "+value)
		twice = twice || inside || seen[name]
		seen[name] = true
	}
	return "{" + strings.Join(members, " , ") + "}", twice
}

func TestAnyKeyThatIsGivenTwiceIsFound(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text, twice := document(t, 0)
		if !json.Valid([]byte(text)) {
			t.Fatalf("the test made %s", text)
		}
		if err := jsonkeys.Check([]byte(text)); (err != nil) != twice {
			t.Errorf("%s: %v", text, err)
		}
	})
}

func BenchmarkTheFactsOfANode(b *testing.B) {
	text := []byte(`{"agent_version":{"number":"1.0.0","checkout":"","taint":""},"attributes":{"zone":"a","rack":"7"},"node_id":"node-1","node_status":"HEALTHY",` +
		`"one_probe":true,"role":"SECONDARY","shards":[{"id":"s1","role":"SECONDARY","lag":{"value":3,"unit":"SECONDS"}}],"store_id":"node-1","store_version":{"number":"7.2"}}`)
	b.ReportAllocs()
	for b.Loop() {
		if err := jsonkeys.Check(text); err != nil {
			b.Fatal(err)
		}
	}
}

func TestDeepNestingCostsNoStack(t *testing.T) {
	text := strings.Repeat(`{"a":`, 9000) + "1" + strings.Repeat("}", 9000)
	if err := jsonkeys.Check([]byte(text)); err != nil {
		t.Error(err)
	}
}
