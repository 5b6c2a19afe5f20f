package jedis;

import java.nio.charset.StandardCharsets;
import java.util.List;

import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLSocketFactory;

import redis.clients.jedis.AbstractPipeline;
import redis.clients.jedis.AbstractTransaction;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.commands.ProtocolCommand;
import redis.clients.jedis.exceptions.JedisDataException;
import shared.Client;
import shared.Scenario;
import shared.Target;
import shared.Text;

/** Runs the scenario with Jedis. */
public final class JedisScenario implements Client {
  public static void main(String[] args) {
    Scenario.runAll(new JedisScenario());
  }

  @Override
  public Link connect(Target target) throws Exception {
    return new JedisLink(client(target, 0), target, true);
  }

  @Override
  public Link impatient(Target target) throws Exception {
    return new JedisLink(client(target, 0), target, false);
  }

  @Override
  public Link patient(Target target) throws Exception {
    return connect(target);
  }

  @Override
  public String describeTimeout() {
    return "sendCommand, default socket timeout";
  }

  @Override
  public String describeFix() {
    return "sendBlockingCommand";
  }

  @Override
  public boolean staysQueued() {
    return false;
  }

  @Override
  public String words(Throwable e) {
    return e instanceof JedisDataException ? e.getMessage() : null;
  }

  private static RedisClient client(Target target, int blockingTimeoutMillis) throws Exception {
    DefaultJedisClientConfig.Builder config = DefaultJedisClientConfig.builder();
    config.blockingSocketTimeoutMillis(blockingTimeoutMillis); // of sendBlockingCommand; the default, 0, waits forever
    if (target.resp() == 2) {
      config.resp2();
    } else if (target.resp() == 3) {
      config.resp3();
    }
    if (target.password() != null) {
      config.user(target.user()).password(target.password());
    }
    if (target.ca() != null) {
      config.ssl(true).sslSocketFactory(trusting(target));
    }
    return RedisClient.builder()
        .hostAndPort(new HostAndPort(target.host(), target.port()))
        .clientConfig(config.build())
        .build();
  }

  private static SSLSocketFactory trusting(Target target) throws Exception {
    SSLContext context = SSLContext.getInstance("TLS");
    context.init(null, target.trust().getTrustManagers(), null);
    return context.getSocketFactory();
  }

  /** Wraps a RedisClient. It waits with sendBlockingCommand, or with sendCommand to test the timeout. */
  private record JedisLink(RedisClient jedis, Target target, boolean patient) implements Link {

    @Override
    public Grant acquire(String key, String holder) {
      ProtocolCommand acquire = () -> "SEM.ACQUIRE".getBytes();
      List<?> grant = (List<?>) jedis.sendCommand(acquire, key, "HOLDER", holder, "CAPACITY", "8", "LEASE", "30000");
      if (grant == null) {
        return null; // no permit is free
      }
      long token = (Long) grant.get(1);
      long slot = (Long) grant.get(2);
      return new Grant(Text.of(grant.get(0)), token, slot, (Long) grant.get(3));
    }

    @Override
    public Grant await(String key, String holder, int wait) throws Exception {
      if (!patient) {
        return grant(jedis.sendCommand(command("SEM.ACQUIRE"), key, "HOLDER", holder, "WAIT", "" + wait));
      }
      ProtocolCommand acquire = () -> "SEM.ACQUIRE".getBytes();
      // Each wait has its own client. The timeout ends the wait if the connection dies silently.
      try (RedisClient blocking = client(target, wait + 5000)) {
        Object grant = blocking.sendBlockingCommand(acquire, key, "HOLDER", holder, "CAPACITY", "8",
            "LEASE", "30000", "WAIT", "" + wait);
        if (grant == null) {
          return null; // the wait timed out
        }
        return grant(grant);
      }
    }

    @Override
    public long renew(String key, String holder, long token) {
      ProtocolCommand renew = () -> "SEM.RENEW".getBytes();
      long lease = (Long) jedis.sendCommand(renew, key, holder, "LEASE", "30000", "TOKEN", "" + token);
      return lease;
    }

    @Override
    public long release(String key, String holder, long token) {
      ProtocolCommand release = () -> "SEM.RELEASE".getBytes();
      long released = (Long) jedis.sendCommand(release, key, holder, "TOKEN", "" + token); // 0 if it was no longer held
      return released;
    }

    @Override
    public Object call(Object... words) {
      return jedis.sendCommand(command((String) words[0]), arguments(words));
    }

    @Override
    public List<?> pipeline(List<String[]> commands) {
      try (AbstractPipeline pipeline = jedis.pipelined()) {
        var replies = commands.stream().map(c -> pipeline.sendCommand(command(c[0]), arguments(c))).toList();
        pipeline.sync();
        return replies.stream().map(r -> r.get()).toList();
      }
    }

    @Override
    public List<?> transaction(List<String[]> commands) {
      try (AbstractTransaction transaction = jedis.multi()) {
        commands.forEach(c -> transaction.sendCommand(command(c[0]), arguments(c)));
        return transaction.exec();
      }
    }

    @Override
    public void close() {
      jedis.close();
    }

    private static ProtocolCommand command(String name) {
      return () -> name.getBytes(StandardCharsets.UTF_8);
    }

    private static byte[][] arguments(Object[] words) {
      byte[][] arguments = new byte[words.length - 1][];
      for (int i = 0; i < arguments.length; i++) {
        arguments[i] = Text.bytes(words[i + 1]);
      }
      return arguments;
    }

    private static Grant grant(Object reply) {
      return reply instanceof List<?> g ? new Grant(Text.of(g.get(0)), (Long) g.get(1), (Long) g.get(2), (Long) g.get(3)) : null;
    }
  }
}
