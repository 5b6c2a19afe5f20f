/* Tests a long WAIT, with a shorter and a longer timeout. */
#include <errno.h>
#include <pthread.h>

#include "scenario.h"

enum {
	WAIT_MS = 120000, /* longer than any client timeout */
	LONGER_MS = 1500, /* longer than the timeout under test */
};

struct queue {
	redisContext *c;
	const char *key;
};

static bool is_empty(void *queue)
{
	struct queue *l = queue;
	return info_field(l->c, l->key, "waiters") == 0;
}

static bool has_waited_long(void *queue)
{
	struct queue *l = queue;
	return waited(l->c, l->key, "patient") > LONGER_MS;
}

static outcome give_up(struct scenario *s, struct queue *l)
{
	redisContext *impatient = connect_to("SEMSERVER_ADDR");
	redisSetTimeout(impatient, (struct timeval){.tv_sec = 1});
	redisReply *reply = redisCommand(impatient, "SEM.ACQUIRE %s HOLDER impatient WAIT %d", l->key, WAIT_MS);
	int reason = errno, err = impatient->err;
	long long waiters = info_field(l->c, l->key, "waiters");
	redisFree(impatient);
	CHECK(s, reply == NULL && err == REDIS_ERR_IO, "WAIT beyond the timeout: got error %d, want REDIS_ERR_IO", err);
	CHECK(s, reason == EAGAIN || reason == EWOULDBLOCK || reason == ETIMEDOUT, "errno: got %d, want EAGAIN", reason);
	CHECK(s, waiters == 1, "waiters before redisFree: got %lld, want 1", waiters);
	CHECK(s, until(is_empty, l), "after redisFree: impatient is still queued");
	return OK;
}

static outcome wait_long(struct scenario *s, struct queue *l)
{
	struct waiter patient = {.c = connect_to("SEMSERVER_ADDR"), .key = l->key, .holder = "patient", .wait_ms = WAIT_MS};
	pthread_t thread;
	CHECK(s, pthread_create(&thread, NULL, wait_in_queue, &patient) == 0, "no thread");
	bool was_queued = until(has_waited_long, l);
	number(l->c, "SEM.RELEASE %s owner", l->key);
	pthread_join(thread, NULL);
	redisFree(patient.c);
	CHECK(s, was_queued && patient.grant.token > 0, "a long wait within the timeout: want a grant");
	CHECK(s, number(l->c, "SEM.RELEASE %s patient", l->key) == 1, "release: want 1");
	return OK;
}

outcome long_wait(struct scenario *s)
{
	struct queue l = {s->c, name(s, "long_wait")};
	struct grant owner;
	CHECK(s, answers(s->c, "OK", "SEM.CREATE %s 1", l.key), "CREATE: want OK");
	CHECK(s, acquire(s->c, l.key, "owner", &owner) == 0 && owner.token > 0, "the owner holds no permit");
	if (give_up(s, &l) != OK || wait_long(s, &l) != OK) return FAILED;
	return say(s, OK, "no timeout by default; with redisSetTimeout of 1 s: no reply and REDIS_ERR_IO, and the waiter leaves the "
			  "queue on redisFree");
}
