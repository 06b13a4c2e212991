// Package lives holds the random test of an app's whole life. A seed gives an app and a story of events, corrections,
// edits and restarts. The test plays that story through the API of an in-memory node, and compares every way of reading
// with a model. See docs/design/testing.md.
//
// Invariant: the model follows the manual and shares no code with the product. It is in the test files of this package,
// which import only the standard library. The generator and the driver are in package lives_test.
package lives
