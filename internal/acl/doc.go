// Package acl parses users and their permissions from a file in Redis's ACL syntax. The resulting [Users] are
// immutable and safe for concurrent use.
//
// There are four differences from Redis. The default user is disabled unless the file defines it. Selectors
// (rules in parentheses) are rejected. Channel rules are ignored, because the server publishes nothing. The rule
// %G~pattern limits the groups that a user may name.
package acl
