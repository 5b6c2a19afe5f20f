/* Runs all steps and prints one line for each. */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "scenario.h"

static void step(struct scenario *s, const char *name, outcome (*run)(struct scenario *))
{
	static const char *const words[] = {[OK] = "ok", [FAILED] = "failed"};
	s->detail[0] = '\0';
	outcome o = run(s);
	printf("%s\t%s\t%s\n", name, words[o], s->detail);
	fflush(stdout);
}

/* Checks the protocol version and that replies are decoded correctly. */
static outcome speaks(struct scenario *s, redisContext *c, int resp, const char *key)
{
	char want[16];
	snprintf(want, sizeof want, " resp=%d", resp);
	redisReply *about = redisCommand(c, "CLIENT INFO");
	CHECK(s, about != NULL, "%s", c->errstr);
	bool said = about->str != NULL && strstr(about->str, want) != NULL;
	freeReplyObject(about);
	CHECK(s, said, "CLIENT INFO: want%s", want);

	struct grant one, two;
	CHECK(s, answers(c, "OK", "SEM.CREATE %s 1", key), "CREATE: want OK");
	CHECK(s, acquire(c, key, "one", &one) == 0 && one.token > 0, "acquire: want a grant");
	CHECK(s, acquire(c, key, "two", &two) == 0 && two.token == 0, "acquire of none left: want null");
	CHECK(s, number(c, "SEM.RELEASE %s one", key) == 1, "release: want 1");

	redisReply *info = redisCommand(c, "SEM.INFO %s", key);
	CHECK(s, info != NULL, "%s", c->errstr);
	int type = info->type, wanted = resp == 3 ? REDIS_REPLY_MAP : REDIS_REPLY_ARRAY;
	freeReplyObject(info);
	CHECK(s, type == wanted, "SEM.INFO: got type %d, want %d", type, wanted);
	return OK;
}

static outcome connect2(struct scenario *s)
{
	CHECK(s, s->c->err == 0, "%s", s->c->errstr);
	return speaks(s, s->c, 2, name(s, "resp2"));
}

static outcome connect3(struct scenario *s)
{
	redisContext *c = connect_to("SEMSERVER_ADDR");
	redisReply *hello = redisCommand(c, "HELLO 3");
	bool map = hello != NULL && hello->type == REDIS_REPLY_MAP;
	freeReplyObject(hello);
	outcome o = map ? speaks(s, c, 3, name(s, "resp3")) : say(s, FAILED, "HELLO 3: want a map");
	redisFree(c);
	return o;
}

static outcome errors(struct scenario *s)
{
	const char *e = name(s, "e");
	struct grant grant;
	CHECK(s, answers(s->c, "OK", "SEM.CREATE %s 2", e), "CREATE: want OK");
	CHECK(s, acquire(s->c, e, "e", &grant) == 0, "acquire: %s", s->c->errstr);
	CHECK(s, answers(s->c, "NOSEM ", "SEM.INFO %snosuch", e), "no such semaphore: want NOSEM");
	CHECK(s, answers(s->c, "ERR ", "SEM.ACQUIRE %s LEASE x", e), "a wrong argument: want ERR");
	CHECK(s, answers(s->c, "ERR unknown command", "SEM.NOSUCH %s", e), "unknown command: want ERR");
	CHECK(s, answers(s->c, "CONFLICT ", "SEM.ACQUIRE %s HOLDER e PERMITS 2", e), "another number of permits: want CONFLICT");
	CHECK(s, number(s->c, "SEM.RELEASE %s e", e) == 1, "release: want 1");
	return say(s, OK, "REDIS_REPLY_ERROR, whose str begins with the code");
}

static bool works_again(void *c)
{
	return redisReconnect(c) == REDIS_OK && answers(c, "PONG", "PING");
}

/* Holds a permit across a server restart. */
static outcome restart(struct scenario *s)
{
	const char *r = name(s, "r");
	struct grant before;
	CHECK(s, answers(s->c, "OK", "SEM.CREATE %s 1", r), "CREATE: want OK");
	CHECK(s, acquire(s->c, r, "before", &before) == 0 && before.token > 0, "acquire: want a grant");
	CHECK(s, number(s->c, "SEM.RENEW %s before LEASE 600000", r) == 600000, "renew: want 600000");
	puts("restart");
	fflush(stdout);
	char line[32];
	CHECK(s, fgets(line, sizeof line, stdin) != NULL && strcmp(line, "restarted\n") == 0, "the harness did not say restarted");

	redisReply *reply = redisCommand(s->c, "PING");
	int err = s->c->err;
	CHECK(s, reply == NULL && err != 0, "PING on the old connection: want no reply");
	CHECK(s, until(works_again, s->c), "redisReconnect: %s", s->c->errstr);
	CHECK(s, number(s->c, "SEM.RELEASE %s before TOKEN %lld", r, before.token) == 1, "release: want 1");
	return say(s, OK, "%s at first; works again after redisReconnect", err == REDIS_ERR_EOF ? "REDIS_ERR_EOF" : "REDIS_ERR_IO");
}

static outcome clean(struct scenario *s)
{
	for (int i = 0; i < s->uses; i++) {
		long long in_use = info_field(s->c, s->used[i], "in_use"), waiters = info_field(s->c, s->used[i], "waiters");
		CHECK(s, in_use == 0 && waiters == 0, "%s: got %lld in use, %lld waiters, want none", s->used[i], in_use, waiters);
	}
	redisFree(s->c);
	return OK;
}

int main(void)
{
	signal(SIGPIPE, SIG_IGN); /* hiredis writes to connections that may be closed */
	struct scenario s = {.c = connect_to("SEMSERVER_ADDR")};
	step(&s, "connect2", connect2);
	step(&s, "connect3", connect3);
	step(&s, "create", create);
	step(&s, "acquire", acquires);
	step(&s, "wait", waits);
	step(&s, "timeout", times_out);
	step(&s, "renew", renews);
	step(&s, "release2", releases_twice);
	step(&s, "pipeline", pipeline);
	step(&s, "transaction", transaction);
	step(&s, "binary", binary);
	step(&s, "errors", errors);
	step(&s, "blocking", long_wait);
	step(&s, "restart", restart);
	step(&s, "password", password);
	step(&s, "tls", tls);
	step(&s, "clean", clean);
	return 0;
}
