/* The example that docs/reference/clients.md links to. */
#include "scenario.h"

int acquire(redisContext *c, const char *key, const char *holder, struct grant *grant)
{
	long long token = 0, slot = 0, lease = 0;
	redisReply *reply = redisCommand(c, "SEM.ACQUIRE %s HOLDER %s CAPACITY 8 LEASE 30000", key, holder);
	if (reply == NULL) return -1; // see c->errstr; c is now unusable
	int type = reply->type;       // REDIS_REPLY_NIL: no permit is free. REDIS_REPLY_ERROR: see reply->str.
	if (type == REDIS_REPLY_ARRAY) {
		token = reply->element[1]->integer;
		slot = reply->element[2]->integer;
		lease = reply->element[3]->integer;
	}
	freeReplyObject(reply);
	*grant = (struct grant){token, slot, lease};
	return type == REDIS_REPLY_ERROR ? -1 : 0;
}

int acquire_waiting(redisContext *c, const char *key, const char *holder, int wait_ms, struct grant *grant)
{
	long long token = 0, slot = 0, lease = 0;
	// Use a dedicated connection. The timeout ends the wait if that connection dies silently.
	struct timeval timeout = {.tv_sec = wait_ms / 1000 + 5, .tv_usec = wait_ms % 1000 * 1000};
	if (redisSetTimeout(c, timeout) != REDIS_OK) return -1;
	redisReply *reply = redisCommand(c, "SEM.ACQUIRE %s HOLDER %s CAPACITY 8 LEASE 30000 WAIT %d", key, holder, wait_ms);
	if (reply == NULL) return -1; // see c->errstr; c is now unusable, and redisFree(c) leaves the queue
	int type = reply->type;       // REDIS_REPLY_NIL: the wait timed out
	if (type == REDIS_REPLY_ARRAY) {
		token = reply->element[1]->integer;
		slot = reply->element[2]->integer;
		lease = reply->element[3]->integer;
	}
	freeReplyObject(reply);
	*grant = (struct grant){token, slot, lease};
	return type == REDIS_REPLY_ERROR ? -1 : 0;
}

long long renew(redisContext *c, const char *key, const char *holder, long long token)
{
	redisReply *reply = redisCommand(c, "SEM.RENEW %s %s LEASE 30000 TOKEN %lld", key, holder, token);
	if (reply == NULL) return -1;
	long long lease = reply->type == REDIS_REPLY_INTEGER ? reply->integer : -1;
	freeReplyObject(reply);
	return lease;
}

long long release(redisContext *c, const char *key, const char *holder, long long token)
{
	redisReply *reply = redisCommand(c, "SEM.RELEASE %s %s TOKEN %lld", key, holder, token);
	if (reply == NULL) return -1;
	long long released = reply->type == REDIS_REPLY_INTEGER ? reply->integer : -1; // 0 if it was no longer held
	freeReplyObject(reply);
	return released;
}
