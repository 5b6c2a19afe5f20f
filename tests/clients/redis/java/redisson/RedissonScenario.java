package redisson;

import java.util.ArrayList;
import java.util.List;

import io.netty.resolver.DefaultAddressResolverGroup;
import org.redisson.api.RFuture;
import org.redisson.client.RedisClient;
import org.redisson.client.RedisClientConfig;
import org.redisson.client.RedisConnection;
import org.redisson.client.RedisException;
import org.redisson.client.codec.ByteArrayCodec;
import org.redisson.client.codec.StringCodec;
import org.redisson.client.protocol.RedisCommands;
import org.redisson.client.protocol.RedisStrictCommand;
import org.redisson.client.protocol.decoder.ObjectListReplayDecoder;
import org.redisson.config.Protocol;
import shared.Client;
import shared.Scenario;
import shared.Target;
import shared.Text;

/** Runs the scenario with Redisson's low-level client. */
public final class RedissonScenario implements Client {
  public static void main(String[] args) {
    Scenario.runAll(new RedissonScenario());
  }

  @Override
  public Link connect(Target target) throws Exception {
    return new RedissonLink(RedisClient.create(config(target)));
  }

  @Override
  public Link impatient(Target target) throws Exception {
    return new RedissonLink(RedisClient.create(config(target).setCommandTimeout(2000)));
  }

  @Override
  public Link patient(Target target) throws Exception {
    return new RedissonLink(RedisClient.create(config(target).setCommandTimeout(150_000)));
  }

  @Override
  public String describeTimeout() {
    return "default command timeout of " + new RedisClientConfig().getCommandTimeout() / 1000 + " s, here 2 s";
  }

  @Override
  public String describeFix() {
    return "a dedicated connection with setCommandTimeout beyond WAIT";
  }

  @Override
  public boolean staysQueued() {
    return true;
  }

  @Override
  public String words(Throwable e) {
    return e instanceof RedisException ? e.getMessage() : null;
  }

  private static RedisClientConfig config(Target target) throws Exception {
    RedisClientConfig config = new RedisClientConfig()
        .setAddress(target.url())
        .setResolverGroup(DefaultAddressResolverGroup.INSTANCE); // the default resolver needs Netty's native libraries
    if (target.resp() != 0) {
      config.setProtocol(target.resp() == 3 ? Protocol.RESP3 : Protocol.RESP2);
    }
    if (target.password() != null) {
      config.setUsername(target.user()).setPassword(target.password());
    }
    if (target.ca() != null) {
      config.setSslTrustManagerFactory(target.trust());
    }
    return config;
  }

  /** Wraps a RedisClient with one connection. */
  private static final class RedissonLink implements Link {
    private static final ObjectListReplayDecoder<Object> LIST = new ObjectListReplayDecoder<>();

    private final RedisClient client;
    private final RedisConnection connection;

    RedissonLink(RedisClient client) {
      this.client = client;
      try {
        connection = client.connect();
      } catch (RuntimeException e) {
        client.shutdownAsync();
        throw e;
      }
    }

    @Override
    public Grant acquire(String key, String holder) {
      RedisStrictCommand<List<Object>> acquire = new RedisStrictCommand<>("SEM.ACQUIRE", new ObjectListReplayDecoder<>());
      List<Object> grant = connection.sync(StringCodec.INSTANCE, acquire,
          key, "HOLDER", holder, "CAPACITY", 8, "LEASE", 30000);
      if (grant == null || grant.isEmpty()) {
        return null; // no permit is free; RESP2 null is decoded as an empty list
      }
      long token = (Long) grant.get(1);
      long slot = (Long) grant.get(2);
      return new Grant((String) grant.get(0), token, slot, (Long) grant.get(3));
    }

    @Override
    public Grant await(String key, String holder, int wait) {
      // Use a dedicated client, with config.setCommandTimeout(…) longer than the wait.
      RedisStrictCommand<List<Object>> acquire = new RedisStrictCommand<>("SEM.ACQUIRE", new ObjectListReplayDecoder<>());
      List<Object> grant = connection.sync(StringCodec.INSTANCE, acquire,
          key, "HOLDER", holder, "CAPACITY", 8, "LEASE", 30000, "WAIT", wait);
      if (grant == null || grant.isEmpty()) {
        return null; // the wait timed out
      }
      return new Grant((String) grant.get(0), (Long) grant.get(1), (Long) grant.get(2), (Long) grant.get(3));
    }

    @Override
    public long renew(String key, String holder, long token) {
      long lease = connection.sync(StringCodec.INSTANCE, new RedisStrictCommand<Long>("SEM.RENEW"),
          key, holder, "LEASE", 30000, "TOKEN", token);
      return lease;
    }

    @Override
    public long release(String key, String holder, long token) {
      long released = connection.sync(StringCodec.INSTANCE, new RedisStrictCommand<Long>("SEM.RELEASE"),
          key, holder, "TOKEN", token); // 0 if it was no longer held
      return released;
    }

    @Override
    public Object call(Object... words) {
      return connection.sync(ByteArrayCodec.INSTANCE, command(words), arguments(words));
    }

    @Override
    public List<?> pipeline(List<String[]> commands) throws Exception {
      List<RFuture<Object>> futures = new ArrayList<>();
      for (String[] c : commands) {
        futures.add(connection.async(ByteArrayCodec.INSTANCE, command(c), arguments(c)));
      }
      List<Object> replies = new ArrayList<>();
      for (RFuture<Object> future : futures) {
        replies.add(future.get());
      }
      return replies;
    }

    @Override
    public List<?> transaction(List<String[]> commands) {
      connection.sync(RedisCommands.MULTI);
      for (String[] c : commands) {
        connection.sync(StringCodec.INSTANCE, new RedisStrictCommand<String>(c[0]), arguments(c));
      }
      return connection.sync(ByteArrayCodec.INSTANCE, new RedisStrictCommand<>("EXEC", LIST));
    }

    /** Returns a command with the decoder for its reply type. */
    private static RedisStrictCommand<List<Object>> command(Object[] words) {
      return new RedisStrictCommand<>((String) words[0], LIST);
    }

    private static Object[] arguments(Object[] words) {
      Object[] arguments = new Object[words.length - 1];
      for (int i = 0; i < arguments.length; i++) {
        arguments[i] = Text.bytes(words[i + 1]);
      }
      return arguments;
    }

    @Override
    public void close() {
      client.shutdown();
    }
  }
}
