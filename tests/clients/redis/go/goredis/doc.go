// Command goredis runs the scenario with go-redis.
package main
