// Package integration has the tests that need a database or the SDK of OpenTelemetry, on which the client must not depend.
package integration
