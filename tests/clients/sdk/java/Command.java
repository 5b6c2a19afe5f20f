import io.github.semserver.NoPermitException;
import io.github.semserver.OutOfMemoryException;
import io.github.semserver.QueueFullException;
import io.github.semserver.ServerException;
import java.time.Duration;
import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletionException;
import java.util.stream.Collectors;

/** One line of input. It also writes the events of its task. */
record Command(String verb, String id, Map<String, String> options) {
    static Command parse(String line) {
        String[] words = line.split(" +");
        Map<String, String> options = Arrays.stream(words, 2, words.length)
                .map(word -> word.split("=", 2))
                .collect(Collectors.toMap(pair -> pair[0], pair -> pair[1]));
        return new Command(words[0], words[1], options);
    }

    boolean has(String key) {
        return options.containsKey(key);
    }

    String text(String key) {
        return options.get(key);
    }

    int number(String key) {
        return Integer.parseInt(text(key));
    }

    long amount(String key) {
        return Long.parseLong(text(key));
    }

    Duration duration(String key) {
        return Duration.ofMillis(Long.parseLong(text(key)));
    }

    /** Runs a task, which returns its message, and reports how it ended. */
    void run(Callable<String> task) {
        try {
            report("ended", "OK", task.call());
        } catch (Exception e) {
            reportFailure(e);
        }
    }

    void reportFailure(Throwable failure) {
        Throwable cause = failure instanceof CompletionException ? failure.getCause() : failure;
        report("ended", resultOf(cause), cause.getMessage());
    }

    void report(String event, Object... values) {
        String rest = Arrays.stream(values).map(value -> " " + value).collect(Collectors.joining());
        System.out.println(event + " " + id + rest.replace('\n', ' ').stripTrailing());
    }

    private static String resultOf(Throwable failure) {
        if (failure instanceof InterruptedException || failure instanceof CancellationException) {
            return "Canceled";
        }
        if (failure instanceof IllegalArgumentException) {
            return "Invalid";
        }
        if (failure instanceof OutOfMemoryException) {
            return "OutOfMemory";
        }
        if (failure instanceof ServerException e) {
            return "ServerError:" + e.code();
        }
        if (failure instanceof NoPermitException e && !(e instanceof QueueFullException)) {
            long retryAfter = e.retryAfter().map(Duration::toMillis).orElse(0L);
            return "NoPermit:" + e.waitReason() + ":" + retryAfter;
        }
        return failure.getClass().getSimpleName().replace("Exception", "");
    }
}
