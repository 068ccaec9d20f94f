package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// MaxTokenLife is how long after it was made a token expires at the latest.
const MaxTokenLife = 366 * 24 * time.Hour

func (s *server) registerAccess() {
	register(s, huma.Operation{OperationID: "whoami", Method: http.MethodGet, Path: "/whoami",
		Summary: "Who the caller is, and the bindings for it"}, somewhere[struct{}](access.Known), s.whoAmI)
	register(s, huma.Operation{OperationID: "can-i", Method: http.MethodGet, Path: "/can-i",
		Summary: "Whether the caller may do something"}, somewhere[canInput](access.Known), s.canI)
	register(s, huma.Operation{OperationID: "list-tokens", Method: http.MethodGet, Path: "/tokens",
		Summary: "List the tokens, also those that have expired or were revoked"}, onKnown(access.Grant, all[PageInput]), s.tokens)
	register(s, write(huma.Operation{OperationID: "create-token", Method: http.MethodPost, Path: "/tokens", DefaultStatus: http.StatusCreated,
		Summary: "Register a token by its SHA-256. The caller creates and keeps its text: rpl_ and at least 43 random characters."}),
		onKnown(access.Grant, all[createTokenInput]), s.createToken)
	register(s, write(huma.Operation{OperationID: "revoke-token", Method: http.MethodDelete, Path: "/tokens/{id}",
		Summary: "Revoke a token: every replica refuses it within 5 seconds"}), onKnown(access.Grant, all[idInput]), s.revokeToken)
	register(s, huma.Operation{OperationID: "list-bindings", Method: http.MethodGet, Path: "/bindings",
		Summary: "List who has which role for what, as far as the caller may grant it"}, somewhere[struct{}](access.Grant), s.listBindings)
	register(s, write(huma.Operation{OperationID: "bind", Method: http.MethodPost, Path: "/bindings", DefaultStatus: http.StatusCreated,
		Summary: "Give a role to a user, a group or all tokens with a name"}), somewhere[bindInput](access.Grant), s.bind)
	register(s, write(huma.Operation{OperationID: "unbind", Method: http.MethodDelete, Path: "/bindings/{id}",
		Summary: "Take a role away"}), somewhere[idInput](access.Grant), s.unbind)
}

// all is the target of what is about every cluster and playbook.
func all[I any](*I) access.Target { return access.Target{} }

type idInput struct {
	ID string `path:"id"`
}

// whoAmI is who a caller is.
type whoAmI struct {
	record.Caller
	// Bindings are those that are for the caller.
	Bindings []record.Binding `json:"bindings"`
}

func (s *server) whoAmI(ctx context.Context, _ *struct{}) (*oneOutput[whoAmI], error) {
	caller := callerOf(ctx)
	return &oneOutput[whoAmI]{Body: whoAmI{Caller: caller, Bindings: access.Of(caller, s.Directory.readBindings(ctx))}}, nil
}

type canInput struct {
	Permission access.Permission `query:"permission" required:"true" enum:"read,start,control,approve,reject,write,forget,enroll,grant,audit,describe"`
	Cluster    string            `query:"cluster" doc:"Default: any."`
	Playbook   string            `query:"playbook" doc:"Default: any."`
}

type canAnswer struct {
	Allowed bool `json:"allowed"`
	// Roles are those that have the permission.
	Roles []record.Role `json:"roles"`
}

func (s *server) canI(ctx context.Context, in *canInput) (*oneOutput[canAnswer], error) {
	caller := callerOf(ctx)
	return &oneOutput[canAnswer]{Body: canAnswer{
		Allowed: access.Can(caller, s.Directory.readBindings(ctx), in.Permission, access.Target{Cluster: in.Cluster, Playbook: in.Playbook}),
		Roles:   access.RolesWith(in.Permission),
	}}, nil
}

func (s *server) tokens(ctx context.Context, in *PageInput) (*listOutput[record.Token], error) {
	items, next, err := readPage(in.page(), nil, func(page store.Page) ([]record.Token, string, error) { return store.Tokens(ctx, s.Store, page) })
	for i := range items {
		items[i].Hash = ""
	}
	return list(items, next, err)
}

type createTokenInput struct {
	Body struct {
		Name     string    `json:"name" minLength:"1" maxLength:"200" doc:"The name that bindings refer to; several tokens may have one name."`
		User     string    `json:"user,omitempty" maxLength:"200" doc:"The user who owns the token; absent for a program's token."`
		Hash     string    `json:"hash" pattern:"^[0-9a-f]{64}$" doc:"The SHA-256 of the token, in hex."`
		ExpireTS time.Time `json:"expire_ts" doc:"In at most 366 days."`
	}
}

func (s *server) createToken(ctx context.Context, in *createTokenInput) (*oneOutput[record.Token], error) {
	now := record.Now()
	token := record.Token{Name: in.Body.Name, User: in.Body.User, Hash: in.Body.Hash, Kind: record.TokenAPI,
		ExpireTS: in.Body.ExpireTS.UTC().Truncate(time.Millisecond)}
	if err := checkNames(token.Name, token.User); err != nil {
		return nil, err
	}
	if !token.ExpireTS.After(now) || token.ExpireTS.After(now.Add(MaxTokenLife)) {
		return nil, fail(http.StatusUnprocessableEntity, "bad_value", "body.expire_ts must be in the future, in at most 366 days")
	}
	return s.saveToken(ctx, token)
}

func (s *server) saveToken(ctx context.Context, token record.Token) (*oneOutput[record.Token], error) {
	token.ID, token.CreatedBy, token.CreatedTS = access.TokenID(token.Hash), callerOf(ctx).Actor(), record.Now()
	if err := s.save(ctx, "token/"+token.ID, func(ctx context.Context, term int64, written *record.RequestRecord) error {
		return store.SaveToken(ctx, s.Store, term, token, written)
	}); errors.Is(err, store.ErrExists) {
		return nil, fail(http.StatusConflict, codeExists, "this token is known already: make another one")
	} else if err != nil {
		return nil, err
	}
	token.Hash = ""
	return &oneOutput[record.Token]{Body: token}, nil
}

func (s *server) revokeToken(ctx context.Context, in *idInput) (*struct{}, error) {
	return nil, s.save(ctx, "token/"+in.ID, func(ctx context.Context, term int64, written *record.RequestRecord) error {
		return noDocument("token", in.ID, store.RevokeToken(ctx, s.Store, term, in.ID, record.Now(), written))
	})
}

func (s *server) listBindings(ctx context.Context, _ *struct{}) (*listOutput[record.Binding], error) {
	bindings := slices.Clone(s.Directory.readBindings(ctx))
	return list(slices.DeleteFunc(bindings, func(b record.Binding) bool { return s.mayGrant(ctx, &b) != nil }), "", nil)
}

type bindInput struct {
	Body struct {
		User      string      `json:"user,omitempty" maxLength:"200"`
		Group     string      `json:"group,omitempty" maxLength:"200"`
		Token     string      `json:"token,omitempty" maxLength:"200" doc:"The name of tokens."`
		Role      record.Role `json:"role" enum:"viewer,operator,approver,author,admin,delegate"`
		Clusters  []string    `json:"clusters,omitempty" minItems:"1" maxItems:"100" doc:"Patterns: * stands for any characters, ? for one. Default: all."`
		Playbooks []string    `json:"playbooks,omitempty" minItems:"1" maxItems:"100" doc:"Patterns, as for clusters. Default: all."`
	}
}

// binding is the one that is asked for.
func (in *bindInput) binding() record.Binding {
	binding := record.Binding{User: in.Body.User, Group: in.Body.Group, Token: in.Body.Token, Role: in.Body.Role,
		Clusters: in.Body.Clusters, Playbooks: in.Body.Playbooks}
	for _, patterns := range []*[]string{&binding.Clusters, &binding.Playbooks} {
		if len(*patterns) == 0 {
			*patterns = []string{"*"}
		}
	}
	return binding
}

func (s *server) bind(ctx context.Context, in *bindInput) (*oneOutput[record.Binding], error) {
	binding := in.binding()
	binding.CreatedBy, binding.CreatedTS = callerOf(ctx).Actor(), record.Now()
	if err := access.CheckBinding(&binding); err != nil {
		return nil, fail(http.StatusUnprocessableEntity, "bad_value", err.Error())
	}
	if err := s.mayGrant(ctx, &binding); err != nil {
		return nil, err
	}
	binding.ID = bindingID(&binding)
	return &oneOutput[record.Binding]{Body: binding}, s.save(ctx, "binding/"+binding.ID, func(ctx context.Context, term int64, written *record.RequestRecord) error {
		return store.SaveBinding(ctx, s.Store, term, binding, written)
	})
}

// bindingID is the same for the same role of the same caller for the same things: who binds twice gets one binding.
func bindingID(b *record.Binding) string {
	text, _ := json.Marshal([]any{b.User, b.Group, b.Token, b.Role, b.Clusters, b.Playbooks}) // texts only
	return access.TokenID(access.HashToken(string(text)))
}

// mayGrant refuses a binding that is for more than what the caller may grant roles for.
func (s *server) mayGrant(ctx context.Context, binding *record.Binding) error {
	for _, cluster := range binding.Clusters {
		for _, playbook := range binding.Playbooks {
			if err := s.allow(ctx, access.Grant, access.Target{Cluster: cluster, Playbook: playbook}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *server) unbind(ctx context.Context, in *idInput) (*struct{}, error) {
	bindings := s.Directory.readBindings(ctx)
	if i := slices.IndexFunc(bindings, func(b record.Binding) bool { return b.ID == in.ID }); i >= 0 {
		if err := s.mayGrant(ctx, &bindings[i]); err != nil {
			return nil, err
		}
	} else if err := s.allow(ctx, access.Grant, access.Target{}); err != nil {
		return nil, err
	}
	return nil, s.save(ctx, "binding/"+in.ID, func(ctx context.Context, term int64, written *record.RequestRecord) error {
		return noDocument("binding", in.ID, store.DeleteBinding(ctx, s.Store, term, in.ID, written))
	})
}

// save has the leader store something that is about no run, once under the request's key.
func (s *server) save(ctx context.Context, object string, save func(ctx context.Context, term int64, written *record.RequestRecord) error) error {
	c, err := s.leading()
	if err != nil {
		return err
	}
	defer s.Directory.reread()
	return s.problemOfWrite(ctx, c.Save(ctx, requestOf(ctx), record.AuditTarget{Objects: []string{object}}, save))
}

// checkNames refuses names that a person could not tell from others.
func checkNames(names ...string) error {
	for _, name := range names {
		if err := access.CheckName(name); name != "" && err != nil {
			return fail(http.StatusUnprocessableEntity, "bad_value", err.Error())
		}
	}
	return nil
}
