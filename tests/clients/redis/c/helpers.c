/* Helpers for connecting, decoding replies and polling. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "scenario.h"

enum {
	POLL_MS = 20,
	POLL_TIMEOUT_MS = 30000 /* generous, for slow machines */
};

/* Returns a required environment variable. */
const char *variable(const char *name)
{
	const char *value = getenv(name);
	if (value == NULL) {
		fprintf(stderr, "%s is not set\n", name);
		exit(2);
	}
	return value;
}

/* Splits the host:port in a variable. host must have room for MAX_NAME bytes. */
void address_of(const char *name, char *host, int *port)
{
	snprintf(host, MAX_NAME, "%s", variable(name));
	char *colon = strrchr(host, ':');
	*port = colon == NULL ? 0 : atoi(colon + 1);
	if (colon != NULL) *colon = '\0';
}

/* Connects to the server named by the variable, with default settings. */
redisContext *connect_to(const char *name)
{
	char host[MAX_NAME];
	int port;
	address_of(name, host, &port);
	return redisConnect(host, port);
}

/* Returns a semaphore key and registers it for the final leak check. */
const char *name(struct scenario *s, const char *suffix)
{
	if (s->uses == MAX_USED) abort();
	char *key = s->used[s->uses++];
	snprintf(key, MAX_NAME, "%s%s", variable("SEMSERVER_KEY"), suffix);
	return key;
}

/* Ends a step with a message. */
outcome say(struct scenario *s, outcome o, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	vsnprintf(s->detail, sizeof s->detail, format, args);
	va_end(args);
	return o;
}

/* Returns the integer reply of a command, or LLONG_MIN for any other reply. */
long long number(redisContext *c, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	redisReply *reply = redisvCommand(c, format, args);
	va_end(args);
	if (reply == NULL) return LLONG_MIN;
	long long n = reply->type == REDIS_REPLY_INTEGER ? reply->integer : LLONG_MIN;
	freeReplyObject(reply);
	return n;
}

/* Reports whether the string or error reply starts with want. */
bool answers(redisContext *c, const char *want, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	redisReply *reply = redisvCommand(c, format, args);
	va_end(args);
	if (reply == NULL) return false;
	bool same = reply->str != NULL && strncmp(reply->str, want, strlen(want)) == 0;
	freeReplyObject(reply);
	return same;
}

/* Returns a field of SEM.INFO, or LLONG_MIN. */
long long info_field(redisContext *c, const char *key, const char *field)
{
	redisReply *reply = redisCommand(c, "SEM.INFO %s", key);
	if (reply == NULL) return LLONG_MIN;
	long long value = LLONG_MIN;
	for (size_t i = 0; i + 1 < reply->elements; i += 2)
		if (strcmp(reply->element[i]->str, field) == 0) value = reply->element[i + 1]->integer;
	freeReplyObject(reply);
	return value;
}

/* Returns how many milliseconds a holder has been queued, or -1. */
long long waited(redisContext *c, const char *key, const char *holder)
{
	redisReply *reply = redisCommand(c, "SEM.WAITERS %s", key);
	if (reply == NULL) return -1;
	long long ms = -1;
	if (reply->type == REDIS_REPLY_ARRAY && reply->elements == 2) {
		redisReply *rows = reply->element[1];
		for (size_t i = 0; i < rows->elements; i++)
			if (strcmp(rows->element[i]->element[0]->str, holder) == 0) ms = rows->element[i]->element[2]->integer;
	}
	freeReplyObject(reply);
	return ms;
}

/* Polls until the condition is true. Returns false on timeout. */
bool until(bool (*holds)(void *), void *of)
{
	const struct timespec poll = {.tv_nsec = POLL_MS * 1000000L};
	for (int i = 0; i < POLL_TIMEOUT_MS / POLL_MS; i++) {
		if (holds(of)) return true;
		nanosleep(&poll, NULL);
	}
	return false;
}

void *wait_in_queue(void *waiter)
{
	struct waiter *w = waiter;
	w->result = acquire_waiting(w->c, w->key, w->holder, w->wait_ms, &w->grant);
	return NULL;
}
