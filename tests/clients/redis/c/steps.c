/* The basic steps. */
#include <pthread.h>
#include <string.h>

#include "scenario.h"

static const char *a; /* the semaphore of the first steps */

outcome create(struct scenario *s)
{
	const char *c = name(s, "c");
	a = name(s, "a");
	CHECK(s, answers(s->c, "OK", "SEM.CREATE %s 3", c) && answers(s->c, "OK", "SEM.CREATE %s 1", a), "CREATE: want OK");
	CHECK(s, info_field(s->c, c, "capacity") == 3, "capacity: got %lld, want 3", info_field(s->c, c, "capacity"));
	return OK;
}

outcome acquires(struct scenario *s)
{
	redisReply *r = redisCommand(s->c, "SEM.ACQUIRE %s HOLDER slots LEASE 60000 DETAILS", a);
	CHECK(s, r != NULL, "ACQUIRE with DETAILS: %s", s->c->errstr);
	long long token = 0;
	redisReply *slots = NULL;
	for (size_t i = 0; i + 1 < r->elements; i += 2) {
		if (strcmp(r->element[i]->str, "token") == 0) token = r->element[i + 1]->integer;
		if (strcmp(r->element[i]->str, "slots") == 0) slots = r->element[i + 1];
	}
	bool right = token > 0 && slots != NULL && slots->elements == 1 &&
		     slots->element[0]->elements == 2 && slots->element[0]->element[1]->integer == 0;
	freeReplyObject(r);
	CHECK(s, right, "grant: want a token, and the slots [[0, 0]]");
	CHECK(s, number(s->c, "SEM.RELEASE %s slots", a) == 1, "release: want 1");

	struct grant first, none;
	CHECK(s, acquire(s->c, a, "first", &first) == 0, "acquire: %s", s->c->errstr);
	CHECK(s, first.token > token, "token: got %lld, want more than %lld", first.token, token);
	CHECK(s, first.lease == 30000, "lease: got %lld, want 30000", first.lease);
	CHECK(s, acquire(s->c, a, "nobody", &none) == 0 && none.token == 0, "none left: got token %lld, want none", none.token);
	return OK;
}

/* A waiter to poll for. */
struct place {
	redisContext *c;
	const char *holder;
};

static bool is_queued(void *place)
{
	struct place *p = place;
	return waited(p->c, a, p->holder) >= 0;
}

outcome waits(struct scenario *s)
{
	struct grant first;
	CHECK(s, acquire(s->c, a, "first", &first) == 0 && first.token > 0, "the first holds no permit");
	struct waiter second = {.c = connect_to("SEMSERVER_ADDR"), .key = a, .holder = "second", .wait_ms = 20000};
	pthread_t thread;
	CHECK(s, pthread_create(&thread, NULL, wait_in_queue, &second) == 0, "no thread");
	bool was_queued = until(is_queued, &(struct place){s->c, "second"});
	long long released = number(s->c, "SEM.RELEASE %s first", a);
	pthread_join(thread, NULL);
	redisFree(second.c);
	CHECK(s, was_queued, "the second was never queued");
	CHECK(s, released == 1, "release: got %lld, want 1", released);
	CHECK(s, second.grant.token > first.token, "token of the second: got %lld, want more than %lld", second.grant.token, first.token);
	s->second = second.grant.token;
	return OK;
}

outcome times_out(struct scenario *s)
{
	struct grant third;
	CHECK(s, acquire_waiting(s->c, a, "third", 200, &third) == 0, "WAIT 200: %s", s->c->errstr);
	CHECK(s, third.token == 0, "after WAIT: got token %lld, want none", third.token);
	return OK;
}

outcome renews(struct scenario *s)
{
	long long lease = renew(s->c, a, "second", s->second);
	CHECK(s, lease == 30000, "lease: got %lld, want 30000", lease);
	lease = renew(s->c, a, "second", s->second - 1);
	CHECK(s, lease == 0, "lease with an old token: got %lld, want 0", lease);
	return OK;
}

outcome releases_twice(struct scenario *s)
{
	CHECK(s, release(s->c, a, "second", s->second - 1) == 0, "release with an old token: want 0");
	long long first = release(s->c, a, "second", s->second), again = release(s->c, a, "second", s->second);
	CHECK(s, first == 1 && again == 0, "got %lld and %lld, want 1 and 0", first, again);
	return OK;
}

outcome pipeline(struct scenario *s)
{
	const char *p = name(s, "p");
	CHECK(s, answers(s->c, "OK", "SEM.CREATE %s 1", p), "CREATE: want OK");
	for (int i = 0; i < 100; i++) {
		redisAppendCommand(s->c, "SEM.ACQUIRE %s HOLDER %d", p, i);
		redisAppendCommand(s->c, "SEM.RELEASE %s %d", p, i);
	}
	int wrong = -1;
	for (int i = 0; i < 100; i++) { /* drain the replies before the next step */
		redisReply *grant, *released;
		CHECK(s, redisGetReply(s->c, (void **)&grant) == REDIS_OK, "%s", s->c->errstr);
		CHECK(s, redisGetReply(s->c, (void **)&released) == REDIS_OK, "%s", s->c->errstr);
		char holder[16];
		snprintf(holder, sizeof holder, "%d", i);
		bool right = grant->elements == 5 && strcmp(grant->element[0]->str, holder) == 0 && released->integer == 1;
		freeReplyObject(grant);
		freeReplyObject(released);
		if (!right && wrong < 0) wrong = i;
	}
	CHECK(s, wrong < 0, "pair %d: want a grant of this holder, and 1", wrong);
	return OK;
}

outcome transaction(struct scenario *s)
{
	const char *x = name(s, "x"), *y = name(s, "y");
	CHECK(s, answers(s->c, "OK", "SEM.CREATE %s 1", x) && answers(s->c, "OK", "SEM.CREATE %s 1", y), "CREATE: want OK");
	CHECK(s, answers(s->c, "OK", "MULTI"), "MULTI: want OK");
	CHECK(s, answers(s->c, "QUEUED", "SEM.ACQUIRE %s HOLDER tx", x), "first ACQUIRE: want QUEUED");
	CHECK(s, answers(s->c, "QUEUED", "SEM.ACQUIRE %s HOLDER ty", y), "second ACQUIRE: want QUEUED");
	redisReply *both = redisCommand(s->c, "EXEC");
	CHECK(s, both != NULL, "%s", s->c->errstr);
	bool right = both->elements == 2 && both->element[0]->elements == 5 && both->element[1]->elements == 5 &&
		     strcmp(both->element[0]->element[0]->str, "tx") == 0 && strcmp(both->element[1]->element[0]->str, "ty") == 0;
	freeReplyObject(both);
	CHECK(s, right, "EXEC: want grants to tx and ty");
	CHECK(s, number(s->c, "SEM.RELEASE %s tx", x) == 1 && number(s->c, "SEM.RELEASE %s ty", y) == 1, "release: want 1 and 1");
	return OK;
}

outcome binary(struct scenario *s)
{
	const char *b = name(s, "b");
	char holder[256];
	for (int i = 0; i < 256; i++) holder[i] = (char)i;
	CHECK(s, answers(s->c, "OK", "SEM.CREATE %s 1", b), "CREATE: want OK");

	redisReply *r = redisCommand(s->c, "SEM.ACQUIRE %s HOLDER %b", b, holder, sizeof holder);
	CHECK(s, r != NULL && r->elements == 5, "ACQUIRE: want a grant");
	bool same = r->element[0]->len == sizeof holder && memcmp(r->element[0]->str, holder, sizeof holder) == 0;
	freeReplyObject(r);
	CHECK(s, same, "holder in the grant: want the 256 bytes");

	r = redisCommand(s->c, "SEM.HOLDERS %s", b);
	CHECK(s, r != NULL && r->elements == 2 && r->element[1]->elements == 1, "HOLDERS: want one row");
	redisReply *listed = r->element[1]->element[0]->element[0];
	same = listed->len == sizeof holder && memcmp(listed->str, holder, sizeof holder) == 0;
	freeReplyObject(r);
	CHECK(s, same, "holder in the list: want the 256 bytes");
	CHECK(s, number(s->c, "SEM.RELEASE %s %b", b, holder, sizeof holder) == 1, "release: want 1");
	return OK;
}
