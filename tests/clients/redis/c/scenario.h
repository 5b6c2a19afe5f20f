/* Declarations for the hiredis scenario. */
#ifndef STORY_H
#define STORY_H

#include <hiredis/hiredis.h>
#include <stdbool.h>

enum { MAX_NAME = 256, MAX_USED = 16, MAX_DETAIL = 512 };

/* The result of a step. The detail field of struct scenario holds the message. */
typedef enum { OK, FAILED } outcome;

struct scenario {
	redisContext *c; /* with default settings */
	char detail[MAX_DETAIL];
	char used[MAX_USED][MAX_NAME]; /* semaphores for the final leak check */
	int uses;
	long long second; /* token granted to the waiter */
};

/* A decoded grant. Token 0 means no permit. */
struct grant {
	long long token, slot, lease;
};

/* permits.c: each function returns -1 after a connection error or an error reply. */
int acquire(redisContext *c, const char *key, const char *holder, struct grant *grant);
int acquire_waiting(redisContext *c, const char *key, const char *holder, int wait_ms, struct grant *grant);
long long renew(redisContext *c, const char *key, const char *holder, long long token);
long long release(redisContext *c, const char *key, const char *holder, long long token);

/* helpers.c */
const char *variable(const char *name);
void address_of(const char *name, char *host, int *port);
redisContext *connect_to(const char *name);
const char *name(struct scenario *s, const char *suffix);
outcome say(struct scenario *s, outcome o, const char *format, ...) __attribute__((format(printf, 3, 4)));
long long number(redisContext *c, const char *format, ...);
bool answers(redisContext *c, const char *want, const char *format, ...);
long long info_field(redisContext *c, const char *key, const char *field);
long long waited(redisContext *c, const char *key, const char *holder);
bool until(bool (*holds)(void *), void *of);

/* A thread that waits for a permit on a dedicated connection. */
struct waiter {
	redisContext *c;
	const char *key, *holder;
	int wait_ms;
	struct grant grant;
	int result; /* of acquire_waiting */
};
void *wait_in_queue(void *waiter);

/* The remaining steps. */
outcome create(struct scenario *), acquires(struct scenario *), waits(struct scenario *), times_out(struct scenario *), renews(struct scenario *),
	releases_twice(struct scenario *), pipeline(struct scenario *), transaction(struct scenario *), binary(struct scenario *);
outcome long_wait(struct scenario *);
outcome password(struct scenario *), tls(struct scenario *);

/* Fails the enclosing step unless the condition is true. */
#define CHECK(s, holds, ...)                                  \
	do {                                                  \
		if (!(holds)) return say(s, FAILED, __VA_ARGS__); \
	} while (0)

#endif
