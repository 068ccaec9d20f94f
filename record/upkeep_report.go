package record

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
)

// This file derives from the declaration of Upkeep when a report is sent, and how much of it is stored.

// upkeepUrgencies has the tag "urgent" of each field of Upkeep.
var upkeepUrgencies = func() (tags []string) {
	for field := range reflect.TypeFor[Upkeep]().Fields() {
		tags = append(tags, field.Tag.Get("urgent"))
	}
	return tags
}()

// Urgency returns a fingerprint of the fields whose changes must be reported immediately. The receiver may be nil.
func (u *Upkeep) Urgency() string {
	if u == nil {
		return ""
	}
	var urgency strings.Builder
	for i, tag := range upkeepUrgencies {
		value := ""
		switch field := reflect.ValueOf(u).Elem().Field(i); {
		case tag == "no", field.IsZero(), field.Kind() == reflect.Slice && field.Len() == 0:
		case tag == "set":
			value = tag
		default:
			value = urgentPart(field)
		}
		if value != "" {
			urgency.WriteString(strconv.Itoa(i) + "=" + value + " ")
		}
	}
	return urgency.String()
}

// urgentPart returns the part of a value whose change is urgent. The value is a text or a flag, has the method urgency, or is a list of such values.
func urgentPart(value reflect.Value) (part string) {
	switch value.Kind() {
	case reflect.String:
		return value.String()
	case reflect.Slice:
		for i := range value.Len() {
			part += urgentPart(value.Index(i).Addr()) + ","
		}
		return part
	}
	if flag, ok := value.Interface().(*bool); ok {
		return strconv.FormatBool(*flag)
	}
	return value.Interface().(interface{ urgency() string }).urgency()
}

func (c *Caveat) urgency() string            { return c.Code }
func (r *WritesReport) urgency() string      { return string(r.State) }
func (c *UnpredictedChange) urgency() string { return c.Name + "=" + c.Seen }

func (h *RefusedHold) urgency() string { return h.TS.String() }
func (o *Obstacle) urgency() string    { return string(o.Kind) }
func (c *Certificate) urgency() string { return fmt.Sprint(c.NotAfter.Unix(), c.Renewed) }

func (s *NextStart) urgency() string {
	urgency := fmt.Sprint(s.Pending, s.Changes, s.NotChecked)
	for _, h := range s.Harms {
		urgency += " " + h.Cause
	}
	return urgency
}

func (u *Updates) urgency() string {
	if u.Count == nil {
		return ""
	}
	return strconv.Itoa(*u.Count)
}

const (
	maxCaveats     = 16  // limits both the caveats per node and the actions per caveat
	maxID          = 300 // a host's name and a port
	maxMemberCount = 1 << 20
	maxFindings    = 4 // limits the lasting obstacles, the harms and the certificates
	maxIndividual  = 16
	maxAliases     = 6
	maxReasons     = 3
)

// Storable returns a copy that is truncated to the store's limits. The receiver may be nil.
func (u *Upkeep) Storable() *Upkeep {
	if u == nil {
		return nil
	}
	stored := new(*u)
	for i := range upkeepUrgencies {
		if field := reflect.ValueOf(stored).Elem().Field(i); field.Kind() == reflect.String && field.Len() > 0 {
			field.SetString(storableName(field.String()))
		}
	}
	stored.Product = storableID(u.Product)
	stored.VotingShard, stored.MemberID, stored.LeftFor = storableID(u.VotingShard), storableID(u.MemberID), storableID(u.LeftFor)
	stored.MemberCount, stored.Order = min(max(u.MemberCount, 0), maxMemberCount), min(max(u.Order, 0), MaxOrder)
	stored.Side, stored.Switchover, stored.Writes, stored.Updates = u.Side.storable(), u.Switchover.storable(), u.Writes.storable(), u.Updates.storable()
	stored.FailedStart, stored.Unfinalized, stored.RefusedHold = u.FailedStart.Storable(), u.Unfinalized.storable(), u.RefusedHold.Storable()
	stored.OtherWork, stored.Unpredicted = storableWork(u.OtherWork), StorableUnpredicted(u.Unpredicted)
	stored.Individual, stored.Marks = storableList(u.Individual, maxIndividual, storableID), storableList(u.Marks, MaxMarks, storableID)
	stored.Members = storableList(u.Members, MaxMembers, func(m Member) Member { return Member{storableID(m.ID), storableID(m.Address)} })
	stored.Caveats = storableList(u.Caveats, maxCaveats, storableCaveat)
	stored.Neighbours = storableList(u.Neighbours, MaxNeighbours, storableNeighbour)
	stored.Aliases = storableList(u.Aliases, maxAliases, storableID)
	stored.Reasons = storableList(u.Reasons, maxReasons, func(r Reason) Reason { return r.Within(MaxReason) })
	stored.Lasting = storableList(u.Lasting, maxFindings, func(o Obstacle) Obstacle {
		o.Kind, o.Work, o.Since = ObstacleKind(storableID(string(o.Kind))), WorkKind(storableID(string(o.Work))), Time(o.Since)
		o.Cause, o.Advice, o.Actions = CleanCause(o.Cause, MaxName), CleanText(o.Advice, maxSentences), storableList(o.Actions, maxCaveats, storableID)
		return o
	})
	stored.Certificates = storableList(u.Certificates, maxFindings, func(c Certificate) Certificate {
		c.Name, c.NotBefore, c.NotAfter = storableID(c.Name), Time(c.NotBefore), Time(c.NotAfter)
		return c
	})
	if u.NextStart != nil {
		stored.NextStart = new(*u.NextStart)
		stored.NextStart.Harms = storableList(u.NextStart.Harms, maxFindings, storableHarm)
	}
	if u.StoreStartTS != nil {
		stored.StoreStartTS = new(Time(*u.StoreStartTS))
	}
	if u.BootTS != nil {
		stored.BootTS = new(Time(*u.BootTS))
	}
	return stored
}

func storableName(text string) string { return CleanText(text, MaxName) }
func storableID(text string) string   { return CleanText(text, maxID) }

// storableList returns the storable forms of a list's first items.
func storableList[T any](list []T, most int, storable func(T) T) (stored []T) {
	for _, item := range list[:min(len(list), most)] {
		stored = append(stored, storable(item))
	}
	return stored
}

func storableCaveat(c Caveat) Caveat {
	c.Code, c.Message, c.Actions = storableName(c.Code), CleanCause(c.Message, MaxName), storableList(c.Actions, maxCaveats, storableName)
	c.Key, c.Subject = ReasonKey(storableID(string(c.Key))), storableID(c.Subject)
	if c.Reason != nil {
		c.Reason = new(c.Reason.Within(MaxName))
	}
	return c
}
