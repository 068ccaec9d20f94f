package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// RootRole is etcd's built-in role with all permissions. A user of the same name must exist before authentication can be enabled.
const RootRole = "root"

// User is a user of etcd.
type User struct {
	Name     string
	Password string // empty if the user logs in with a certificate whose common name is Name
	Role     string
	Prefix   string // Role may read and write only keys with this prefix; empty for RootRole
}

// EnsureUser creates or updates a user and its role. It writes only the settings that differ, because any change to users makes all
// etcd clients log in again.
func EnsureUser(ctx context.Context, client *clientv3.Client, u User) error {
	if u.Role != RootRole {
		if err := ensureRole(ctx, client, u.Role, u.Prefix); err != nil {
			return fmt.Errorf("set up etcd role %s: %w", u.Role, err)
		}
	}
	if err := ensureUser(ctx, client, u); err != nil {
		return fmt.Errorf("set up etcd user %s: %w", u.Name, err)
	}
	return nil
}

func ensureUser(ctx context.Context, client *clientv3.Client, u User) error {
	known, err := client.UserGet(ctx, u.Name)
	switch {
	case errors.Is(err, rpctypes.ErrUserNotFound):
		if _, err := client.UserAddWithOptions(ctx, u.Name, u.Password, &clientv3.UserAddOptions{NoPassword: u.Password == ""}); err != nil {
			return err
		}
	case err != nil:
		return err
	case u.Password != "":
		// The login also fails while authentication is disabled, because etcd cannot check the password then.
		if _, err := client.Authenticate(ctx, u.Name, u.Password); err != nil {
			if _, err := client.UserChangePassword(ctx, u.Name, u.Password); err != nil {
				return err
			}
		}
	}
	if known != nil {
		if slices.Contains(known.Roles, u.Role) {
			return nil
		}
	}
	_, err = client.UserGrantRole(ctx, u.Name, u.Role)
	return err
}

// ensureRole gives a role read and write access to the keys with a prefix, and revokes its other permissions.
func ensureRole(ctx context.Context, client *clientv3.Client, role, prefix string) error {
	known, err := client.RoleGet(ctx, role)
	if errors.Is(err, rpctypes.ErrRoleNotFound) {
		_, err = client.RoleAdd(ctx, role)
	}
	if err != nil {
		return err
	}
	end, granted := clientv3.GetPrefixRangeEnd(prefix), false
	if known != nil {
		for _, p := range known.Perm {
			if string(p.Key) == prefix && string(p.RangeEnd) == end && p.PermType == authpb.READWRITE {
				granted = true
			} else if _, err := client.RoleRevokePermission(ctx, role, string(p.Key), string(p.RangeEnd)); err != nil {
				return err
			}
		}
	}
	if !granted {
		_, err = client.RoleGrantPermission(ctx, role, prefix, end, clientv3.PermissionType(clientv3.PermReadWrite))
	}
	return err
}
