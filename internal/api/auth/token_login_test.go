package auth

import (
	"fmt"
	"testing"
	"time"
)

func TestACodeWorksOnceAndForTenMinutes(t *testing.T) {
	codes, now := loginCodes{}, time.Now()
	first, second := codes.add("one", now), codes.add("two", now)
	if token, ok := codes.take(first.hash, now.Add(codeLife-time.Second)); !ok || token != "one" {
		t.Errorf("the first code stands for %q, %v", token, ok)
	}
	if _, ok := codes.take(first.hash, now); ok {
		t.Error("the first code works twice")
	}
	if _, ok := codes.take(second.hash, now.Add(codeLife)); ok {
		t.Error("the second code works after its time")
	}
	if _, ok := codes.take("guessed", now); ok {
		t.Error("a guessed code works")
	}
}

func TestManyCodesReplaceTheOldest(t *testing.T) {
	codes, now := loginCodes{}, time.Now()
	first := codes.add("one", now)
	for i := range maxCodes {
		codes.add(fmt.Sprint("another ", i), now)
	}
	if _, ok := codes.take(first.hash, now); ok || len(codes.codes) != maxCodes {
		t.Errorf("%d codes are kept", len(codes.codes))
	}
}

func TestATokenPushesOutNoCodesOfOthers(t *testing.T) {
	codes, now := loginCodes{}, time.Now()
	first := codes.add("one", now)
	for range 2 * maxCodes {
		codes.add("another", now)
	}
	if token, ok := codes.take(first.hash, now); !ok || token != "one" {
		t.Errorf("the code stands for %q, %v", token, ok)
	}
}
