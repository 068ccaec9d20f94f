package record

import (
	"reflect"
	"slices"
	"testing"
)

func everyKindOfReason() []NodeReason {
	stop := func(obstacle ObstacleKind, cause, advice string, actions ...string) NodeReason {
		return NodeReason{Kind: ReasonMustNotStop, Key: "of_a_later_agent", Obstacle: obstacle, Cause: cause, Advice: advice, Actions: actions}
	}
	work, lasting := stop(ObstacleWork, "a dump runs", "Wait for it."), stop(ObstacleUnsafe, "it is paused", "Resume it.")
	work.Work, lasting.Lasting = WorkBackup, true
	return []NodeReason{
		{Kind: ReasonUnhealthy, Key: ReasonDiskError, Logged: "a full disk", Cause: "it cannot write", Advice: "see its log"},
		stop(ObstacleUnsafe, "it is the last copy", "add a replica"),
		stop(ObstacleUnsafe, "no replica is ready", "", ActionHandOver),
		work,
		stop(ObstacleOffline, "topic a has one replica", "", ActionRestart),
		lasting,
		{Kind: ReasonNoWrites, Key: ReasonDiskError, Cause: "The disk is full.", Advice: "Make room."},
	}
}

func TestTheReleasedFieldsSayWhatTheValuesSay(t *testing.T) {
	n := &Node{Status: StatusUnhealthy, Upkeep: &Upkeep{}}
	n.SetReasons(everyKindOfReason())
	if want := "its log reports a full disk; it cannot write; see its log"; n.StatusReason != want || !n.Upkeep.Writes.Is(WritesDown) {
		t.Errorf("want %q, and writes down; got %q and %+v", want, n.StatusReason, n.Upkeep.Writes)
	}
	values := n.AllReasons()
	n.Reasons = nil // as a released replica stores the node
	adapted := n.AllReasons()
	same := func(a, b NodeReason) bool {
		return a.Kind == b.Kind && a.Parts() == b.Parts() && a.Obstacle == b.Obstacle && a.Work == b.Work && a.Lasting == b.Lasting && slices.Equal(a.Actions, b.Actions)
	}
	if !reflect.DeepEqual(values, everyKindOfReason()) || !slices.EqualFunc(values, adapted, same) {
		t.Errorf("want the same reasons from values and from messages; got\n%#v\n%#v", values, adapted)
	}
}

func TestWorkIsNoObjectionEvenWithTheSameWords(t *testing.T) {
	work := NodeReason{Kind: ReasonMustNotStop, Obstacle: ObstacleWork, Cause: "it is busy"}
	n := &Node{Upkeep: &Upkeep{}}
	if n.SetReasons([]NodeReason{work}); n.UnsafeToStop != work.Cause || n.Objections() != nil {
		t.Errorf("want the work repeated for older programs, and no objection; got %+v", n)
	}
	if n.SetReasons([]NodeReason{work, {Kind: ReasonMustNotStop, Obstacle: ObstacleUnsafe, Cause: work.Cause}}); len(n.Objections()) != 1 {
		t.Errorf("want an objection; got %+v", n)
	}
}

func TestReasonsThatCannotAllBeKeptGiveWayToTheMessages(t *testing.T) {
	for name, sent := range map[string][]NodeReason{
		"an unknown kind": {{Kind: ReasonUnhealthy}, {Kind: "later"}},
		"too many":        slices.Repeat([]NodeReason{{Kind: ReasonUnhealthy}}, maxNodeReasons+1),
	} {
		if n := (Node{UnsafeToStop: "it is the last copy", Reasons: StorableReasons(sent)}); n.Reasons != nil || len(n.Objections()) != 1 {
			t.Errorf("%s: want only the objection of the message; got %+v", name, n.AllReasons())
		}
	}
}

func TestAStoredReasonIsReadBackWithoutReadingItsWords(t *testing.T) {
	for _, r := range []NodeReason{
		{Key: ReasonProbe, Subject: "1", Cause: "its log reports x; db cannot be queried: y; run 4 follows"},
		{Key: ReasonServerDown, Logged: "a full disk; or two", Cause: "nothing listens", Advice: "make room"},
	} {
		if got := (Document{}).WithNodeReason("why", r).NodeReason("why"); !reflect.DeepEqual(got, r) {
			t.Errorf("want %#v; got %#v", r, got)
		}
	}
	got := Document{"why": "its log reports a full disk; nothing listens; make room"}.NodeReason("why")
	if got.Logged != "a full disk" || got.Cause != "nothing listens" || got.Advice != "make room" {
		t.Errorf("want the message of a released agent in its parts; got %#v", got)
	}
}
