package lettuce;

import java.io.File;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;

import io.lettuce.core.ClientOptions;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisCommandExecutionException;
import io.lettuce.core.RedisFuture;
import io.lettuce.core.RedisURI;
import io.lettuce.core.SslOptions;
import io.lettuce.core.TransactionResult;
import io.lettuce.core.api.StatefulRedisConnection;
import io.lettuce.core.codec.ByteArrayCodec;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.output.ArrayOutput;
import io.lettuce.core.output.CommandOutput;
import io.lettuce.core.output.GenericMapOutput;
import io.lettuce.core.output.IntegerOutput;
import io.lettuce.core.output.NestedMultiOutput;
import io.lettuce.core.output.StatusOutput;
import io.lettuce.core.protocol.CommandArgs;
import io.lettuce.core.protocol.ProtocolKeyword;
import io.lettuce.core.protocol.ProtocolVersion;
import shared.Client;
import shared.Scenario;
import shared.Target;
import shared.Text;

/** Runs the scenario with Lettuce. */
public final class LettuceScenario implements Client {
  public static void main(String[] args) {
    Scenario.runAll(new LettuceScenario());
  }

  @Override
  public Link connect(Target target) {
    return new LettuceLink(client(target));
  }

  @Override
  public Link impatient(Target target) {
    LettuceLink link = new LettuceLink(client(target));
    link.connection.setTimeout(Duration.ofSeconds(1));
    return link;
  }

  @Override
  public Link patient(Target target) {
    LettuceLink link = new LettuceLink(client(target));
    link.connection.setTimeout(Duration.ofSeconds(150));
    return link;
  }

  @Override
  public String describeTimeout() {
    return "default command timeout of " + RedisURI.DEFAULT_TIMEOUT_DURATION.toSeconds() + " s, here 1 s";
  }

  @Override
  public String describeFix() {
    return "a dedicated connection with setTimeout beyond WAIT";
  }

  @Override
  public boolean staysQueued() {
    return true;
  }

  @Override
  public String words(Throwable e) {
    return e instanceof RedisCommandExecutionException ? e.getMessage() : null;
  }

  private static RedisClient client(Target target) {
    RedisURI.Builder uri = RedisURI.builder(RedisURI.create(target.url()));
    if (target.password() != null) {
      uri.withAuthentication(target.user(), target.password());
    }
    RedisClient client = RedisClient.create(uri.build());
    ClientOptions.Builder options = ClientOptions.builder();
    if (target.resp() == 2) {
      options.protocolVersion(ProtocolVersion.RESP2);
    } else if (target.resp() == 3) {
      options.protocolVersion(ProtocolVersion.RESP3);
    }
    if (target.ca() != null) {
      options.sslOptions(SslOptions.builder().trustManager(new File(target.ca())).build());
    }
    client.setOptions(options.build());
    return client;
  }

  /** A custom command name. */
  private record Word(String name) implements ProtocolKeyword {
    @Override
    public byte[] getBytes() {
      return name.getBytes(StandardCharsets.US_ASCII);
    }
  }

  /** Wraps a RedisClient with one text connection and one binary connection. */
  private static final class LettuceLink implements Link {
    private final RedisClient client;
    private final StatefulRedisConnection<String, String> connection;
    private final StatefulRedisConnection<byte[], byte[]> raw;

    LettuceLink(RedisClient client) {
      this.client = client;
      try {
        connection = client.connect();
        raw = client.connect(ByteArrayCodec.INSTANCE);
      } catch (RuntimeException e) {
        client.shutdownAsync();
        throw e;
      }
    }

    @Override
    public Grant acquire(String key, String holder) {
      ProtocolKeyword acquire = () -> "SEM.ACQUIRE".getBytes();
      List<?> grant = connection.sync().dispatch(acquire, new ArrayOutput<>(StringCodec.UTF8),
          new CommandArgs<>(StringCodec.UTF8).addKey(key).add("HOLDER").addValue(holder)
              .add("CAPACITY").add(8).add("LEASE").add(30000));
      if (grant.size() < 4) {
        return null; // no permit is free; ArrayOutput decodes null as a list without a grant
      }
      long token = (Long) grant.get(1);
      long slot = (Long) grant.get(2);
      return new Grant((String) grant.get(0), token, slot, (Long) grant.get(3));
    }

    @Override
    public Grant await(String key, String holder, int wait) {
      // Use a dedicated connection, with connection.setTimeout(…) longer than the wait.
      ProtocolKeyword acquire = () -> "SEM.ACQUIRE".getBytes();
      List<?> grant = connection.sync().dispatch(acquire, new ArrayOutput<>(StringCodec.UTF8),
          new CommandArgs<>(StringCodec.UTF8).addKey(key).add("HOLDER").addValue(holder)
              .add("CAPACITY").add(8).add("LEASE").add(30000).add("WAIT").add(wait));
      if (grant.size() < 4) {
        return null; // the wait timed out
      }
      return new Grant((String) grant.get(0), (Long) grant.get(1), (Long) grant.get(2), (Long) grant.get(3));
    }

    @Override
    public long renew(String key, String holder, long token) {
      ProtocolKeyword renew = () -> "SEM.RENEW".getBytes();
      long lease = connection.sync().dispatch(renew, new IntegerOutput<>(StringCodec.UTF8),
          new CommandArgs<>(StringCodec.UTF8).addKey(key).addValue(holder)
              .add("LEASE").add(30000).add("TOKEN").add(token));
      return lease;
    }

    @Override
    public long release(String key, String holder, long token) {
      ProtocolKeyword release = () -> "SEM.RELEASE".getBytes();
      long released = connection.sync().dispatch(release, new IntegerOutput<>(StringCodec.UTF8),
          new CommandArgs<>(StringCodec.UTF8).addKey(key).addValue(holder)
              .add("TOKEN").add(token)); // 0 if it was no longer held
      return released;
    }

    @Override
    public Object call(Object... words) {
      return raw.sync().dispatch(new Word((String) words[0]), output((String) words[0]), arguments(words));
    }

    /** Returns the decoder for a command's reply type. */
    private static CommandOutput<byte[], byte[], ?> output(String command) {
      return switch (command) {
        case "SEM.ACQUIRE", "SEM.HOLDERS", "SEM.WAITERS" -> new NestedMultiOutput<>(ByteArrayCodec.INSTANCE);
        case "SEM.INFO" -> new GenericMapOutput<>(ByteArrayCodec.INSTANCE);
        case "SEM.RELEASE" -> new IntegerOutput<>(ByteArrayCodec.INSTANCE);
        default -> new StatusOutput<>(ByteArrayCodec.INSTANCE);
      };
    }

    @Override
    public List<?> pipeline(List<String[]> commands) throws Exception {
      raw.setAutoFlushCommands(false);
      List<RedisFuture<?>> futures = commands.stream().<RedisFuture<?>>map(this::send).toList();
      raw.flushCommands();
      raw.setAutoFlushCommands(true);
      List<Object> replies = new ArrayList<>();
      for (RedisFuture<?> future : futures) {
        replies.add(future.get(30, TimeUnit.SECONDS));
      }
      return replies;
    }

    @Override
    public List<?> transaction(List<String[]> commands) {
      raw.sync().multi();
      commands.forEach(this::send);
      TransactionResult result = raw.sync().exec();
      return result.stream().toList();
    }

    private RedisFuture<?> send(String[] c) {
      return raw.async().dispatch(new Word(c[0]), output(c[0]), arguments(c));
    }

    private static CommandArgs<byte[], byte[]> arguments(Object[] words) {
      CommandArgs<byte[], byte[]> arguments = new CommandArgs<>(ByteArrayCodec.INSTANCE);
      for (int i = 1; i < words.length; i++) {
        arguments.add(Text.bytes(words[i]));
      }
      return arguments;
    }

    @Override
    public void close() {
      client.shutdown();
    }
  }
}
