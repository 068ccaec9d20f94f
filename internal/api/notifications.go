package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func (s *server) registerNotifications() {
	register(s, huma.Operation{OperationID: "list-notifications", Method: http.MethodGet, Path: "/notifications",
		Summary: "List all that hooks have not received: the events of runs, and then the other messages"},
		somewhere[notificationsInput](access.Read), s.notifications)
	register(s, write(huma.Operation{OperationID: "retry-notification", Method: http.MethodPost, Path: "/runs/{id}/notifications/{hook}/retry",
		Summary: "Send the pending and undelivered events of a run to a hook now"}),
		onRun(s, access.Control, func(in *notificationInput) string { return in.ID }), s.retryNotification)
	register(s, write(huma.Operation{OperationID: "retry-hook", Method: http.MethodPost, Path: "/hooks/{hook}/retry",
		Summary: "Send a hook now what waits for another attempt"}), onKnown(access.Control, all[hookInput]), s.retryHook)
	register(s, write(huma.Operation{OperationID: "test-hook", Method: http.MethodPost, Path: "/hooks/{hook}/test",
		Summary: "Send a test message to a hook"}), onKnown(access.Control, all[hookInput]), s.testHook)
}

type notificationsInput struct {
	Hook string `query:"hook" doc:"Only the events of this hook."`
	PageInput
}

// unheardCursor begins the cursors of the messages that belong to no run. Their number in the list follows.
const unheardCursor = "unheard-"

func (s *server) notifications(ctx context.Context, in *notificationsInput) (*listOutput[record.Delivery], error) {
	sees := s.rights.Sees(ctx)
	var items []record.Delivery
	var from uint
	if _, err := fmt.Sscanf(in.Cursor, unheardCursor+"%d", &from); err != nil {
		var next string
		items, next, err = view.ReadPage(in.page(), func(of *record.Delivery) bool { return sees(of.Cluster, of.Playbook) },
			func(page store.Page) ([]record.Delivery, string, error) {
				return s.Store.Deliveries(ctx, in.Hook, page)
			})
		if err != nil || next != "" {
			return list(items, next, err)
		}
	}
	unheard, err := view.Unheard(ctx, s.Store, sees)
	unheard = slices.DeleteFunc(unheard, func(d record.Delivery) bool { return in.Hook != "" && d.Hook != in.Hook })
	unheard = unheard[min(from, uint(len(unheard))):]
	if room := max(in.Limit-len(items), 0); len(unheard) > room {
		return list(append(items, unheard[:room]...), fmt.Sprint(unheardCursor, from+uint(room)), nil)
	}
	return list(append(items, unheard...), "", err)
}

type hookInput struct {
	Hook string `path:"hook"`
}

// onHook records a request about one of the leader's hooks in the audit log, and calls do().
func (s *server) onHook(ctx context.Context, hook string, do func(controller) error) error {
	var names []string
	if s.Hooks != nil {
		for _, h := range s.Hooks() {
			names = append(names, h.Name)
		}
	}
	if !slices.Contains(names, hook) {
		return problem.NotFound(fmt.Sprintf("the leader %s has no hook %q; its hooks are: %s", s.Name, hook, cmp.Or(text.List(names), "none")))
	}
	c, err := s.leader.leading()
	if err != nil {
		return err
	}
	err = c.Save(ctx, requestOf(ctx), record.AuditTarget{Objects: []string{"hook/" + hook}}, func(ctx context.Context, term int64, written *record.RequestRecord) error {
		return store.RecordRequest(ctx, s.Store, term, written)
	})
	if err == nil {
		err = do(c)
	}
	return s.leader.problemOfWrite(ctx, err)
}

func (s *server) retryHook(ctx context.Context, in *hookInput) (*struct{}, error) {
	return nil, s.onHook(ctx, in.Hook, func(c controller) error { return c.RetryHook(ctx, in.Hook) })
}

func (s *server) testHook(ctx context.Context, in *hookInput) (*oneOutput[record.HookTest], error) {
	out := &oneOutput[record.HookTest]{}
	return out, s.onHook(ctx, in.Hook, func(c controller) (err error) {
		out.Body, err = c.TestHook(ctx, requestOf(ctx).Actor, in.Hook)
		out.Body.Leader = s.Name
		return err
	})
}

type notificationInput struct {
	ID   string `path:"id"`
	Hook string `path:"hook"`
}

func (s *server) retryNotification(ctx context.Context, in *notificationInput) (*struct{}, error) {
	c, err := s.leader.leading()
	if err != nil {
		return nil, err
	}
	err = c.RetryDelivery(ctx, requestOf(ctx), in.ID, in.Hook)
	if errors.Is(err, store.ErrNotFound) {
		return nil, problem.NotFound(fmt.Sprintf("hook %q has no pending events of run %s, or the leader has no hook of this name", in.Hook, in.ID))
	}
	return nil, s.leader.problemOfWrite(ctx, err)
}

func (s *server) ifResent(ctx context.Context, in *notificationInput) (string, error) {
	delivery, err := s.Store.Delivery(ctx, in.ID, in.Hook)
	if errors.Is(err, store.ErrNotFound) {
		return "nothing changes: hook " + in.Hook + " has no pending events of this run", nil
	} else if err != nil {
		return "", err
	}
	from := delivery.Seq + 1
	if delivery.Undelivered != nil {
		from = delivery.Undelivered.From
	}
	return "hook " + in.Hook + " is sent " + text.Plural(delivery.Until-from+1, "event") + " of the run, in order; it may already have received some of them, with the same ids", nil
}
