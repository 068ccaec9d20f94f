package record

import (
	"strings"
	"testing"
)

func TestAProductThatOnlySaysLessIsNotNamed(t *testing.T) {
	for reported, want := range map[string]string{
		"MongoDB 7.0 replica set,MongoDB 7.0 replica set rs":      "MongoDB 7.0 replica set rs",
		"MongoDB 7.0 replica set rs,MongoDB replica set,,MongoDB": "MongoDB 7.0 replica set rs",
		"Redis 7.2,Redis 7.0,Redis 7.2":                           "Redis 7.0,Redis 7.2",
		"Kafka,Kafka 3.9 controller,Kafka 3.9 broker":             "Kafka 3.9 broker,Kafka 3.9 controller",
		"etcd 3.3,etcd 3.4,etcd 3.5,etcd 3.6":                     "etcd 3.3,etcd 3.4,etcd 3.5",
	} {
		var nodes []Node
		for product := range strings.SplitSeq(reported, ",") {
			nodes = append(nodes, Node{Upkeep: &Upkeep{Product: product}})
		}
		if got := strings.Join(Products(nodes), ","); got != want {
			t.Errorf("%s: want %s; got %s", reported, want, got)
		}
	}
}
