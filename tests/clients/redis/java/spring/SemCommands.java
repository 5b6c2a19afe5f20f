package spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.Arrays;
import java.util.List;

import io.lettuce.core.codec.ByteArrayCodec;
import io.lettuce.core.output.ArrayOutput;
import io.lettuce.core.output.CommandOutput;
import io.lettuce.core.output.IntegerOutput;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceClientConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnection;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;

// Do not declare the factory as a bean, or your RedisTemplate would talk to semserver instead of Redis.
record SemCommands(LettuceConnectionFactory factory) implements AutoCloseable {
  static SemCommands connect(RedisStandaloneConfiguration server, Duration timeout) {
    var options = LettuceClientConfiguration.builder().commandTimeout(timeout).build();
    var factory = new LettuceConnectionFactory(server, options);
    factory.setShareNativeConnection(false); // or a release waits behind another thread's acquire
    factory.start();
    return new SemCommands(factory);
  }

  List<?> callForArray(String command, Object... args) {
    return (List<?>) call(new ArrayOutput<>(ByteArrayCodec.INSTANCE), command, args);
  }

  long callForInteger(String command, Object... args) {
    return (Long) call(new IntegerOutput<>(ByteArrayCodec.INSTANCE), command, args);
  }

  private Object call(CommandOutput<byte[], byte[], ?> output, String command, Object[] args) {
    byte[][] words = Arrays.stream(args).map(arg -> arg.toString().getBytes(UTF_8)).toArray(byte[][]::new);
    try (var connection = (LettuceConnection) factory.getConnection()) {
      return connection.execute(command, output, words); // without the output type, a grant would throw
    }
  }

  @Override
  public void close() {
    factory.destroy();
  }
}
