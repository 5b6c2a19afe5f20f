// Package check verifies a history against the guarantees of semserver.
//
// [Invariants] checks each guarantee separately, so that a violation has a name. [Linearizable] uses
// porcupine to check each semaphore against the sequential model in model.go.
//
// The checks see only the clients' clock, and server clocks may drift by 1%. A grant is therefore known to be
// live only from its first reply until its earliest possible expiry, or until the call of the first request
// that may have ended it. Any doubt is resolved in the server's favor, so there are no false positives.
//
// A request with an unknown outcome may take effect as late as a fault can delay it. If no later reply
// reveals its grant, it may still have held permits for a while (see unresolved.go).
//
// The checks assume three properties of the clients in package load: each attempt uses a new holder ID, a
// renewal never shortens a lease, and nobody acquires the semaphore that is resized.
package check
