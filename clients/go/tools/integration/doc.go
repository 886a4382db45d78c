// Package integration has the tests that need SQLite or the SDK of OpenTelemetry, on which the client must not depend.
package integration
