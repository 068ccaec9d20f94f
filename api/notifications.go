package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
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
	items, next, err := readPage(in.page(), visible(ctx, s, func(of *record.Delivery) (string, string) { return of.Cluster, of.Playbook }),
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
	c, err := s.leading()
	if err != nil {
		return nil, err
	}
	err = c.RetryDelivery(ctx, requestOf(ctx), in.ID, in.Hook)
	if errors.Is(err, store.ErrNotFound) {
		return nil, fail(http.StatusNotFound, "not_found", fmt.Sprintf("hook %q has no pending events of run %s, or the leader has no hook of this name", in.Hook, in.ID))
	}
	return nil, s.problemOfWrite(ctx, err)
}
