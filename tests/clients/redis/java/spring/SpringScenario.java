package spring;

import java.io.File;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;

import io.lettuce.core.ClientOptions;
import io.lettuce.core.RedisCommandExecutionException;
import io.lettuce.core.SslOptions;
import io.lettuce.core.codec.ByteArrayCodec;
import io.lettuce.core.output.ArrayOutput;
import io.lettuce.core.output.CommandOutput;
import io.lettuce.core.output.GenericMapOutput;
import io.lettuce.core.output.IntegerOutput;
import io.lettuce.core.output.StatusOutput;
import io.lettuce.core.protocol.ProtocolVersion;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceClientConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnection;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import shared.Client;
import shared.Scenario;
import shared.Target;
import shared.Text;

/** Runs the scenario with Spring Data Redis and its default driver, Lettuce. */
public final class SpringScenario implements Client {
  private static final Duration DEFAULT_TIMEOUT = LettuceClientConfiguration.defaultConfiguration().getCommandTimeout();

  public static void main(String[] args) {
    Scenario.runAll(new SpringScenario(), SpringSteps::runAll);
  }

  @Override
  public Link connect(Target target) {
    if (target.resp() == 0 && target.ca() == null) {
      return new SpringLink(SemCommands.connect(server(target), DEFAULT_TIMEOUT));
    }

    var factory = new LettuceConnectionFactory(server(target), options(target));
    factory.setShareNativeConnection(false);
    factory.start();
    return new SpringLink(new SemCommands(factory));
  }

  @Override
  public Link impatient(Target target) {
    return new SpringLink(SemCommands.connect(server(target), Duration.ofSeconds(3)));
  }

  @Override
  public Link patient(Target target) {
    return new SpringLink(SemCommands.connect(server(target), Duration.ofSeconds(150)));
  }

  @Override
  public String describeTimeout() {
    return "default commandTimeout of " + DEFAULT_TIMEOUT.toSeconds() + " s, here 3 s";
  }

  @Override
  public String describeFix() {
    return "a commandTimeout beyond WAIT";
  }

  @Override
  public boolean staysQueued() {
    return false;
  }

  @Override
  public String words(Throwable e) {
    return e.getCause() instanceof RedisCommandExecutionException reply ? reply.getMessage() : null;
  }

  static RedisStandaloneConfiguration server(Target target) {
    var server = new RedisStandaloneConfiguration(target.host(), target.port());
    server.setUsername(target.user());
    server.setPassword(target.password());
    return server;
  }

  /** Returns the options for a protocol version or for TLS, which SemCommands.connect leaves out. */
  private static LettuceClientConfiguration options(Target target) {
    var options = LettuceClientConfiguration.builder();
    ClientOptions.Builder lettuce = ClientOptions.builder();
    if (target.resp() != 0) {
      lettuce.protocolVersion(target.resp() == 2 ? ProtocolVersion.RESP2 : ProtocolVersion.RESP3);
    }
    if (target.ca() != null) {
      options.useSsl();
      lettuce.sslOptions(SslOptions.builder().trustManager(new File(target.ca())).build());
    }
    return options.clientOptions(lettuce.build()).build();
  }

  /** Sends commands through the factory of a SemCommands. */
  record SpringLink(SemCommands sem) implements Link {
    @Override
    public Grant acquire(String key, String holder) {
      var grant = sem.callForArray("SEM.ACQUIRE", key, "HOLDER", holder, "CAPACITY", 8, "LEASE", 30_000);
      if (grant.size() < 4) {
        return null; // no permit is free; ArrayOutput decodes null as a list without a grant
      }
      long token = (Long) grant.get(1);
      long slot = (Long) grant.get(2);
      return new Grant(Text.of(grant.get(0)), token, slot, (Long) grant.get(3));
    }

    @Override
    public Grant await(String key, String holder, int wait) {
      // Use a second SemCommands for waits, whose timeout is longer than the wait.
      var grant = sem.callForArray("SEM.ACQUIRE", key, "HOLDER", holder, "CAPACITY", 8, "LEASE", 30_000, "WAIT", wait);
      if (grant.size() < 4) {
        return null; // the wait timed out
      }
      return new Grant(Text.of(grant.get(0)), (Long) grant.get(1), (Long) grant.get(2), (Long) grant.get(3));
    }

    @Override
    public long renew(String key, String holder, long token) {
      long lease = sem.callForInteger("SEM.RENEW", key, holder, "TOKEN", token);
      return lease;
    }

    @Override
    public long release(String key, String holder, long token) {
      long released = sem.callForInteger("SEM.RELEASE", key, holder, "TOKEN", token); // 0 if it was no longer held
      return released;
    }

    @Override
    public Object call(Object... words) {
      try (LettuceConnection connection = open()) {
        return send(connection, words);
      }
    }

    @Override
    public List<?> pipeline(List<String[]> commands) {
      try (LettuceConnection connection = open()) {
        connection.openPipeline();
        commands.forEach(words -> send(connection, words));
        return connection.closePipeline();
      }
    }

    @Override
    public List<?> transaction(List<String[]> commands) {
      try (LettuceConnection connection = open()) {
        connection.multi();
        commands.forEach(words -> send(connection, words));
        return connection.exec();
      }
    }

    private LettuceConnection open() {
      return (LettuceConnection) sem.factory().getConnection();
    }

    /** Sends any command, also with binary arguments. */
    private static Object send(LettuceConnection connection, Object[] words) {
      byte[][] args = Arrays.stream(words).skip(1).map(Text::bytes).toArray(byte[][]::new);
      return connection.execute((String) words[0], output((String) words[0]), args);
    }

    /** Returns the decoder for a command's reply type. */
    private static CommandOutput<byte[], byte[], ?> output(String command) {
      return switch (command) {
        case "SEM.ACQUIRE", "SEM.HOLDERS", "SEM.WAITERS", "SEM.RESIZE" -> new ArrayOutput<>(ByteArrayCodec.INSTANCE);
        case "SEM.INFO" -> new GenericMapOutput<>(ByteArrayCodec.INSTANCE);
        case "SEM.RELEASE", "SEM.DELETE" -> new IntegerOutput<>(ByteArrayCodec.INSTANCE);
        default -> new StatusOutput<>(ByteArrayCodec.INSTANCE);
      };
    }

    @Override
    public void close() {
      sem.close();
    }
  }
}
