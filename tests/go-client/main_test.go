// Package goclient tests the released Go client of the Sovereign European Cloud API against a live Rempart, unmodified and using only
// its typed calls: `make go-client` (tests/tests/go_client.rs starts the server and passes its address).
//
// Every test starts with only an address, a token and a tenant name, as any client would. Where the client maps a status to an error,
// the tests expect that error.
package goclient

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/eu-sovereign-cloud/go-sdk/pkg/constants"
	"github.com/eu-sovereign-cloud/go-sdk/pkg/spec/schema"
	"github.com/eu-sovereign-cloud/go-sdk/secapi"
)

// The server's settings.
const (
	region      = "local"
	tenant      = "acme"
	shared      = "public"
	publicImage = "tenants/public/images/tiny"
)

// waitTimeout is the timeout of every wait: long enough for an emulated guest on a busy host.
const waitTimeout = 4 * time.Minute

// session holds a caller's clients, built from the discovery document.
type session struct {
	global   *secapi.GlobalClient
	regional *secapi.RegionalClient
}

func setting(t *testing.T, name string) string {
	t.Helper()
	value := os.Getenv(name)
	if value == "" {
		t.Fatalf("%s is not set: run this by `make go-client`", name)
	}
	return value
}

// within returns a context that expires after the timeout.
func within(t *testing.T) context.Context {
	// The test's own context is already cancelled during cleanup, so it cannot be used.
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	t.Cleanup(cancel)
	return ctx
}

// open returns a session for this token, starting from only the server's address.
func open(t *testing.T, token string) session {
	t.Helper()
	ctx := within(t)
	known := secapi.GlobalEndpoints{WellknownV1: setting(t, "REMPART_URL")}
	first, err := secapi.NewGlobalClient(&secapi.GlobalConfig{AuthToken: token, Endpoints: known})
	must(t, "a client", err)
	document, err := first.WellknownV1.GetWellknown(ctx)
	must(t, "the discovery", err)
	for _, endpoint := range document.Endpoints {
		switch endpoint.Provider {
		case constants.RegionProviderV1Name:
			known.RegionV1 = endpoint.Url
		case constants.AuthorizationProviderV1Name:
			known.AuthorizationV1 = endpoint.Url
		}
	}
	if known.RegionV1 == "" || known.AuthorizationV1 == "" {
		t.Fatalf("the discovery names no region or authorization provider: %+v", document)
	}
	global, err := secapi.NewGlobalClient(&secapi.GlobalConfig{AuthToken: token, Endpoints: known})
	must(t, "a client of what was discovered", err)
	regional, err := global.NewRegionalClient(ctx, region)
	must(t, "a client of the region", err)
	return session{global, regional}
}

// owner returns a session of the tenant's owner.
func owner(t *testing.T) session {
	t.Helper()
	return open(t, setting(t, "REMPART_TOKEN"))
}

func must(t *testing.T, what string, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// expect asserts that a call returned exactly this client error, or none if it is nil.
func expect(t *testing.T, what string, err, expected error) {
	t.Helper()
	if !errors.Is(err, expected) {
		t.Errorf("%s: %v instead of %v", what, err, expected)
	}
}

func equal[T comparable](t *testing.T, what string, found, expected T) {
	t.Helper()
	if found != expected {
		t.Errorf("%s: %v instead of %v", what, found, expected)
	}
}

// until configures the client's wait for a state. The client halves its interval at each poll, so only the context bounds the wait.
func until[V any](values ...V) secapi.ResourceObserverUntilValueConfig[V] {
	return secapi.ResourceObserverUntilValueConfig[V]{
		ExpectedValues: values, Interval: time.Second, MaxAttempts: 1_000_000,
	}
}

var active = until(schema.ResourceStateActive)

// away configures the client's wait for a deletion.
var away = secapi.ResourceObserverConfig{Interval: time.Second, MaxAttempts: 1_000_000}

func in(workspace string) secapi.WorkspacePath {
	return secapi.WorkspacePath{Tenant: tenant, Workspace: secapi.WorkspaceID(workspace)}
}

func named(workspace, name string) secapi.WorkspaceReference {
	return secapi.WorkspaceReference{Tenant: tenant, Workspace: secapi.WorkspaceID(workspace), Name: name}
}

func ofTenant(name string) secapi.TenantReference {
	return secapi.TenantReference{Tenant: tenant, Name: name}
}

func to(resource string) schema.Reference {
	return schema.Reference{Resource: resource}
}

//go:fix inline
func pointer[T any](value T) *T {
	return new(value)
}
