package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// MaxTokenLife is the maximum lifetime of a token.
const MaxTokenLife = 366 * 24 * time.Hour

// accessRoutes manage tokens, bindings and the certificates of nodes.
type accessRoutes struct {
	backend
	gate      *auth.Gate
	browser   *auth.Browser
	Authority func() (*ca.Authority, error)
}

func (r *accessRoutes) registerAccess(s *server) {
	register(s, huma.Operation{OperationID: "whoami", Method: http.MethodGet, Path: "/whoami",
		Summary: "Get the caller's identity and role bindings"}, somewhere[struct{}](access.Known), r.whoAmI)
	register(s, huma.Operation{OperationID: "can-i", Method: http.MethodGet, Path: "/can-i",
		Summary: "Check whether the caller has a permission"}, somewhere[canInput](access.Known), r.canI)
	register(s, huma.Operation{OperationID: "list-tokens", Method: http.MethodGet, Path: "/tokens",
		Summary: "List the tokens, including expired and revoked tokens"}, onKnown(access.Grant, all[PageInput]), r.tokens)
	register(s, write(huma.Operation{OperationID: "create-token", Method: http.MethodPost, Path: "/tokens", DefaultStatus: http.StatusCreated,
		Summary: "Register a token by its SHA-256. The caller generates and keeps the token itself, which is rpl_ followed by at least 43 random characters"}),
		onKnown(access.Grant, all[createTokenInput]), r.createToken)
	register(s, write(huma.Operation{OperationID: "revoke-token", Method: http.MethodDelete, Path: "/tokens/{id}",
		Summary: "Revoke a token: every replicore process refuses it within 5 seconds"}), onKnown(access.Grant, all[idInput]), r.revokeToken)
	register(s, huma.Operation{OperationID: "list-bindings", Method: http.MethodGet, Path: "/bindings",
		Summary: "List the role bindings that the caller is allowed to manage"}, somewhere[struct{}](access.Grant), r.listBindings)
	register(s, write(huma.Operation{OperationID: "bind", Method: http.MethodPost, Path: "/bindings", DefaultStatus: http.StatusCreated,
		Summary: "Give a role to a user, a group, or all tokens with a given name"}), somewhere[bindInput](access.Grant), r.bind)
	register(s, write(huma.Operation{OperationID: "unbind", Method: http.MethodDelete, Path: "/bindings/{id}",
		Summary: "Remove a role binding"}), somewhere[idInput](access.Grant), r.unbind)
	register(s, onLeader(huma.Operation{OperationID: "create-own-token", Method: http.MethodPost, Path: "/own-token", DefaultStatus: http.StatusCreated,
		Summary: "Register a 12-hour token for a user who has logged in with a browser. The web page and replictl login call this"}),
		somewhere[ownTokenInput](access.Known), r.createOwnToken)
	register(s, onLeader(huma.Operation{OperationID: "revoke-own-token", Method: http.MethodDelete, Path: "/own-token",
		Summary: "Revoke the token or session that authenticates this request"}), somewhere[struct{}](access.Known), r.revokeOwnToken)
	register(s, huma.Operation{OperationID: "create-login-code", Method: http.MethodPost, Path: "/login-codes", DefaultStatus: http.StatusCreated,
		Summary: "Create a one-time code that logs a browser in with the caller's token. The code is valid for 10 minutes, at this replicore process only"},
		somewhere[loginCodeInput](access.Known), r.createLoginCode)
}

// whoAmI describes the caller.
type whoAmI struct {
	record.Caller
	// Bindings are the bindings that apply to the caller.
	Bindings []record.Binding `json:"bindings"`
}

func (r *accessRoutes) whoAmI(ctx context.Context, _ *struct{}) (*oneOutput[whoAmI], error) {
	caller := auth.CallerOf(ctx)
	return &oneOutput[whoAmI]{Body: whoAmI{Caller: caller, Bindings: access.Of(caller, r.rights.Bindings(ctx))}}, nil
}

type canInput struct {
	Permission access.Permission `query:"permission" required:"true" enum:"read,start,control,approve,reject,write,forget,enroll,grant,audit,describe"`
	Cluster    string            `query:"cluster" doc:"Default: any."`
	Playbook   string            `query:"playbook" doc:"Default: any."`
}

type canAnswer struct {
	Allowed bool `json:"allowed"`
	// Roles are the roles that have the permission.
	Roles []record.Role `json:"roles"`
	Ask   []string      `json:"ask,omitempty" doc:"Up to three admins who can grant one of the roles. Present only if the caller lacks the permission."`
}

func (r *accessRoutes) canI(ctx context.Context, in *canInput) (*oneOutput[canAnswer], error) {
	bindings, target := r.rights.Bindings(ctx), access.Target{Cluster: in.Cluster, Playbook: in.Playbook}
	answer := canAnswer{Allowed: access.Can(auth.CallerOf(ctx), bindings, in.Permission, target), Roles: access.RolesWith(in.Permission)}
	if !answer.Allowed {
		answer.Ask = admins(bindings, target)
	}
	return &oneOutput[canAnswer]{Body: answer}, nil
}

const maxAdmins = 3

// admins returns the names of up to maxAdmins users or groups who may grant roles on a target. If there are none, it returns the
// names of tokens. People are preferred, because a token may belong to a program.
func admins(bindings []record.Binding, target access.Target) []string {
	var people, tokens []string
	for i := range bindings {
		caller, names, name := record.Caller{Kind: record.CallerUser, Name: bindings[i].User}, &people, bindings[i].User
		if group := bindings[i].Group; group != "" {
			caller.Name, caller.Groups, name = group, []string{group}, "the group "+group
		} else if token := bindings[i].Token; token != "" {
			caller, names, name = record.Caller{Kind: record.CallerToken, Name: token}, &tokens, "whoever has the token "+token
		}
		if len(*names) < maxAdmins && !slices.Contains(*names, name) && access.Can(caller, bindings[i:i+1], access.Grant, target) {
			*names = append(*names, name)
		}
	}
	if len(people) == 0 {
		return tokens
	}
	return people
}

func (r *accessRoutes) tokens(ctx context.Context, in *PageInput) (*listOutput[record.Token], error) {
	items, next, err := view.ReadPage(in.page(), nil, func(page store.Page) ([]record.Token, string, error) { return store.Tokens(ctx, r.Store, page) })
	for i := range items {
		items[i].Hash, items[i].Guests = "", slices.Clone(items[i].Guests)
		for g := range items[i].Guests {
			items[i].Guests[g].Machine = ""
		}
	}
	return list(items, next, err)
}

type createTokenInput struct {
	Body struct {
		Name     string    `json:"name" minLength:"1" maxLength:"200" doc:"The name that bindings refer to. Several tokens may share a name."`
		User     string    `json:"user,omitempty" maxLength:"200" doc:"The user who owns the token; absent for a program's token."`
		Hash     string    `json:"hash" pattern:"^[0-9a-f]{64}$" doc:"The SHA-256 of the token, in hex."`
		ExpireTS time.Time `json:"expire_ts" doc:"When the token expires, at most 366 days from now."`
	}
}

func (r *accessRoutes) createToken(ctx context.Context, in *createTokenInput) (*oneOutput[record.Token], error) {
	expire, badExpiry := checkExpiry(in.Body.ExpireTS, MaxTokenLife)
	if err := cmp.Or(checkNames(in.Body.Name, in.Body.User), badExpiry); err != nil {
		return nil, err
	}
	return r.saveToken(ctx, record.Token{Name: in.Body.Name, User: in.Body.User, Hash: in.Body.Hash, Kind: record.TokenAPI, ExpireTS: expire})
}

// checkExpiry validates a token's expiry time, and returns it in the store's precision. The time must be in the future. The argument
// life is the maximum lifetime.
func checkExpiry(expire time.Time, life time.Duration) (time.Time, error) {
	now, expire := record.Now(), expire.UTC().Truncate(time.Millisecond)
	if !expire.After(now) || expire.After(now.Add(life)) {
		return expire, problem.BadValue(fmt.Sprintf("body.expire_ts must be in the future, by at most %d days", life/(24*time.Hour)))
	}
	return expire, nil
}

func (r *accessRoutes) saveToken(ctx context.Context, token record.Token) (*oneOutput[record.Token], error) {
	token.ID, token.CreatedBy, token.CreatedTS = access.TokenID(token.Hash), auth.CallerOf(ctx).Actor(), record.Now()
	if err := r.leader.save(ctx, tokenTarget(&token), func(ctx context.Context, term int64, written *record.RequestRecord) error {
		return store.SaveToken(ctx, r.Store, term, token, written)
	}); errors.Is(err, store.ErrExists) {
		return nil, problem.New(http.StatusConflict, problem.CodeExists, "this token already exists: make another one")
	} else if err != nil {
		return nil, err
	}
	token.Hash = ""
	return &oneOutput[record.Token]{Body: token}, nil
}

func (r *accessRoutes) revokeToken(ctx context.Context, in *idInput) (*struct{}, error) {
	known, _ := store.Access(ctx, r.Store) // if this read fails, the audit entry has only the token's ID
	token := record.Token{ID: in.ID}
	if i := slices.IndexFunc(known.Tokens, func(t record.Token) bool { return t.ID == in.ID }); i >= 0 {
		token = known.Tokens[i]
	}
	return nil, r.leader.save(ctx, tokenTarget(&token), func(ctx context.Context, term int64, written *record.RequestRecord) error {
		return problem.Missing("token", in.ID, store.RevokeToken(ctx, r.Store, term, in.ID, record.Now(), written))
	})
}

func (r *accessRoutes) listBindings(ctx context.Context, _ *struct{}) (*listOutput[record.Binding], error) {
	bindings := slices.Clone(r.rights.Bindings(ctx))
	return list(slices.DeleteFunc(bindings, func(b record.Binding) bool { return r.rights.MayGrant(ctx, &b) != nil }), "", nil)
}

type bindInput struct {
	Body struct {
		User      string      `json:"user,omitempty" maxLength:"200"`
		Group     string      `json:"group,omitempty" maxLength:"200"`
		Token     string      `json:"token,omitempty" maxLength:"200" doc:"A token name. The binding applies to all tokens with this name."`
		Role      record.Role `json:"role" enum:"viewer,operator,approver,author,admin,delegate"`
		Clusters  []string    `json:"clusters,omitempty" minItems:"1" maxItems:"100" doc:"Patterns of cluster names: * matches any characters, and ? matches one character. Default: all clusters."`
		Playbooks []string    `json:"playbooks,omitempty" minItems:"1" maxItems:"100" doc:"Patterns of playbook names, with * and ? as wildcards. Default: all playbooks."`
	}
}

// binding returns the requested binding, with the defaults filled in.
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

func (r *accessRoutes) bind(ctx context.Context, in *bindInput) (*oneOutput[record.Binding], error) {
	binding := in.binding()
	binding.CreatedBy, binding.CreatedTS = auth.CallerOf(ctx).Actor(), record.Now()
	if err := access.CheckBinding(&binding); err != nil {
		return nil, problem.BadValue(err.Error())
	}
	if err := r.rights.MayGrant(ctx, &binding); err != nil {
		return nil, err
	}
	binding.ID = bindingID(&binding)
	return &oneOutput[record.Binding]{Body: binding}, r.leader.save(ctx, bindingTarget(&binding), func(ctx context.Context, term int64, written *record.RequestRecord) error {
		return store.SaveBinding(ctx, r.Store, term, binding, written)
	})
}

// bindingID derives an ID from the subject, the role and the patterns, so a repeated request does not create a duplicate binding.
func bindingID(b *record.Binding) string {
	text, _ := json.Marshal([]any{b.User, b.Group, b.Token, b.Role, b.Clusters, b.Playbooks}) // encoding strings cannot fail
	return access.TokenID(access.HashToken(string(text)))
}

// mayUnbind fails if the caller may not remove the binding with this ID. Otherwise it returns the list of all bindings, and the
// binding's index in the list (-1 if not found).
func (r *accessRoutes) mayUnbind(ctx context.Context, id string) ([]record.Binding, int, error) {
	bindings := r.rights.Bindings(ctx)
	if i := slices.IndexFunc(bindings, func(b record.Binding) bool { return b.ID == id }); i >= 0 {
		return bindings, i, r.rights.MayGrant(ctx, &bindings[i])
	}
	return bindings, -1, r.rights.Allow(ctx, access.Grant, access.Target{})
}

func (r *accessRoutes) unbind(ctx context.Context, in *idInput) (*struct{}, error) {
	if _, _, err := r.mayUnbind(ctx, in.ID); err != nil {
		return nil, err
	}
	known, _ := store.Access(ctx, r.Store) // if this read fails, the audit entry has only the binding's ID
	binding := record.Binding{ID: in.ID}
	if i := slices.IndexFunc(known.Bindings, func(b record.Binding) bool { return b.ID == in.ID }); i >= 0 {
		binding = known.Bindings[i]
	}
	return nil, r.leader.save(ctx, bindingTarget(&binding), func(ctx context.Context, term int64, written *record.RequestRecord) error {
		return problem.Missing("binding", in.ID, store.DeleteBinding(ctx, r.Store, term, in.ID, written))
	})
}

// checkNames refuses names that a person could mistake for other names.
func checkNames(names ...string) error {
	for _, name := range names {
		if err := access.CheckName(name); name != "" && err != nil {
			return problem.BadValue(err.Error())
		}
	}
	return nil
}

type ownTokenInput struct {
	Body struct {
		Hash string           `json:"hash" pattern:"^[0-9a-f]{64}$" doc:"The SHA-256 of the token, in hex."`
		Kind record.TokenKind `json:"kind" enum:"api,session"`
	}
}

func (r *accessRoutes) createOwnToken(ctx context.Context, in *ownTokenInput) (*oneOutput[record.Token], error) {
	caller := auth.CallerOf(ctx)
	// Require a browser session. Otherwise a caller could use one token to create another token that expires later.
	if !auth.InBrowser(caller) {
		return nil, auth.ErrNoPerson
	}
	return r.saveToken(ctx, record.Token{Name: record.LoginName, User: caller.Name, Groups: caller.Groups, Hash: in.Body.Hash, Kind: in.Body.Kind,
		ExpireTS: record.Now().Add(auth.LoginLife)})
}

func (r *accessRoutes) revokeOwnToken(ctx context.Context, _ *struct{}) (*struct{}, error) {
	id := auth.CallerOf(ctx).TokenID
	if id == "" {
		return nil, auth.ErrNoPerson
	}
	return r.revokeToken(ctx, &idInput{ID: id})
}

type loginCodeInput struct {
	Authorization string `header:"Authorization"`
}

type loginCodeAnswer struct {
	Code     string    `json:"code" doc:"A one-time code. To log in, open /#code=… at this replicore process."`
	ExpireTS time.Time `json:"expire_ts"`
}

func (r *accessRoutes) createLoginCode(ctx context.Context, in *loginCodeInput) (*oneOutput[loginCodeAnswer], error) {
	code, expire, err := r.browser.NewCode(ctx, in.Authorization)
	return &oneOutput[loginCodeAnswer]{Body: loginCodeAnswer{code, expire}}, err
}

// bindingTarget returns the audit target for a binding, which names the subject and the role.
func bindingTarget(b *record.Binding) record.AuditTarget {
	return record.AuditTarget{Objects: objects("binding/"+b.ID, "user/"+b.User, "group/"+b.Group, "caller/"+b.Token, "role/"+string(b.Role))}
}

// tokenTarget returns the audit target for a token, which names the token and its owner.
func tokenTarget(t *record.Token) record.AuditTarget {
	return record.AuditTarget{Cluster: t.Cluster, Node: t.Node, Objects: objects("token/"+t.ID, "caller/"+t.Name, "user/"+t.User)}
}

// objects filters a list of "kind/name" strings, dropping the entries whose name is empty.
func objects(all ...string) []string {
	return slices.DeleteFunc(all, func(object string) bool { return strings.Index(object, "/") == len(object)-1 })
}
