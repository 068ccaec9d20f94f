// Package etcd provides the etcd primitives that election and membership share. Dial creates a client. Follower watches keys
// without missing changes. Hold keeps a lease alive, and knows when the lease may expire without asking etcd.
package etcd
