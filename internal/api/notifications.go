package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"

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
		Summary: "List the pending and undelivered events of hooks, by run"},
		somewhere[notificationsInput](access.Read), s.notifications)
	register(s, write(huma.Operation{OperationID: "retry-notification", Method: http.MethodPost, Path: "/runs/{id}/notifications/{hook}/retry",
		Summary: "Send the pending and undelivered events of a run to a hook now"}),
		onRun(s, access.Control, func(in *notificationInput) string { return in.ID }), s.retryNotification)
}

type notificationsInput struct {
	Hook string `query:"hook" doc:"Only the events of this hook."`
	PageInput
}

func (s *server) notifications(ctx context.Context, in *notificationsInput) (*listOutput[record.Delivery], error) {
	sees := s.rights.Sees(ctx)
	items, next, err := view.ReadPage(in.page(), func(of *record.Delivery) bool { return sees(of.Cluster, of.Playbook) },
		func(page store.Page) ([]record.Delivery, string, error) {
			return s.Store.Deliveries(ctx, in.Hook, page)
		})
	return list(items, next, err)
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
