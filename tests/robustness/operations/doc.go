// Package operations tests typical datastore operations through replictl. The installation has several replicas, and its leader is
// killed during the operations. The tests check the logs that the agents' commands write.
package operations
