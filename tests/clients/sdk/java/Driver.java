import io.github.semserver.Semserver;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;

/** Calls the library on command. The protocol is described in ../doc.go. */
public final class Driver {
    private final Map<String, Semserver> clients = new HashMap<>();
    private final Map<String, Block> blocks = new HashMap<>();

    public static void main(String[] args) {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        input.lines().map(Command::parse).forEach(new Driver()::execute);
    }

    private void execute(Command command) {
        Semserver client = clients.get(command.options().get("client"));
        switch (command.verb()) {
            case "client" -> command.run(() -> createClient(command));
            case "start" -> {
                var block = new Block(command, client, blocks.get(command.text("inside")));
                blocks.put(command.id(), block);
                block.start();
            }
            case "settle" -> blocks.get(command.id()).settle(command.amount("cost"));
            case "detach" -> blocks.get(command.id()).detach();
            case "finish" -> blocks.get(command.id()).finish();
            case "cancel" -> blocks.get(command.id()).cancel();
            case "inspect" -> blocks.get(command.id()).inspect();
            default -> new Thread(() -> command.run(() -> Admin.call(command, client))).start();
        }
    }

    private String createClient(Command command) {
        Semserver.Builder builder = Semserver.builder();
        command.options().forEach((key, value) -> {
            switch (key) {
                case "addrs" -> builder.addresses(value);
                case "retry" -> builder.retryTimeout(command.duration(key));
                case "ca" -> builder.trustedCertificates(Path.of(value));
                case "user" -> builder.username(value);
                case "password" -> builder.password(value);
                case "passwordfile" -> builder.passwordFile(Path.of(value));
                default -> throw new UnsupportedOperationException("unknown option " + key);
            }
        });
        clients.put(command.id(), builder.build());
        return "";
    }
}
