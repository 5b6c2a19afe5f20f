/* Passwords and TLS. */
#include "scenario.h"

#include <hiredis/hiredis_ssl.h>

outcome password(struct scenario *s)
{
	const char *user = variable("SEMSERVER_USER");
	redisContext *c = connect_to("SEMSERVER_AUTH_ADDR");
	bool refused = answers(c, "NOAUTH ", "SEM.INFO x");
	bool wrong = answers(c, "WRONGPASS ", "AUTH %s wrong", user);
	bool right = answers(c, "OK", "AUTH %s %s", user, variable("SEMSERVER_PASSWORD"));
	bool served = answers(c, "PONG", "PING");
	redisFree(c);
	CHECK(s, refused, "without a password: want NOAUTH");
	CHECK(s, wrong, "a wrong password: want WRONGPASS");
	CHECK(s, right && served, "with the password: want OK and PONG");
	return say(s, OK, "by AUTH; wrong password: WRONGPASS");
}

outcome tls(struct scenario *s)
{
	redisInitOpenSSL();
	redisSSLContextError error;
	redisSSLContext *trust = redisCreateSSLContext(variable("SEMSERVER_TLS_CA"), NULL, NULL, NULL, NULL, &error);
	CHECK(s, trust != NULL, "%s", redisSSLContextGetError(error));
	redisContext *c = connect_to("SEMSERVER_TLS_ADDR");
	bool secured = redisInitiateSSLWithContext(c, trust) == REDIS_OK;
	bool served = secured && answers(c, "PONG", "PING");
	if (!served) say(s, FAILED, "PING: %s", c->errstr);
	redisFree(c);
	redisFreeSSLContext(trust);
	return served ? OK : FAILED;
}
