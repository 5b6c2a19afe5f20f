// Package history records client requests, their replies, injected faults and leader elections. Package check
// verifies the result.
//
// All times are offsets from the start of the recording, on one monotonic clock. A request that succeeded
// took effect between its call and its return.
//
// To record another command, add a Kind, and add the fields of its reply to Result.
package history
