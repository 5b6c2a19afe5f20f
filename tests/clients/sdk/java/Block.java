import io.github.semserver.DistributedSemaphore;
import io.github.semserver.Permit;
import io.github.semserver.PermitLostException;
import io.github.semserver.Semserver;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.stream.Collectors;

/** The task of a "start" command: it acquires a permit, and holds it until "finish". */
final class Block {
    private final Command command;
    private final Semserver client;
    private final Block outer; // may be null
    private final CompletableFuture<Void> finished = new CompletableFuture<>();
    private Runnable cancel = () -> {};
    private volatile Permit held;

    Block(Command command, Semserver client, Block outer) {
        this.outer = outer;
        this.command = command;
        this.client = client;
    }

    void start() {
        if (command.has("async")) {
            try {
                startAsync();
            } catch (IllegalArgumentException e) {
                command.reportFailure(e);
            }
            return;
        }

        var thread = new Thread(() -> command.run(this::holdOnThread));
        cancel = thread::interrupt;
        thread.start();
    }

    void settle(long cost) {
        held.settle(cost);
    }

    void detach() {
        try {
            command.report("detached", held.detach());
        } catch (PermitLostException e) {
            command.report("detached", "-");
        }
    }

    void finish() {
        finished.complete(null);
    }

    void cancel() {
        cancel.run();
    }

    void inspect() {
        try {
            command.report("state", held.isLost(), held.remaining().toMillis(), held.token());
        } catch (PermitLostException e) {
            command.report("state", held.isLost(), held.remaining().toMillis(), "-");
        }
    }

    private String holdOnThread() throws InterruptedException, ExecutionException {
        try (Permit permit = command.has("handle") ? client.resume(command.text("handle")) : acquire()) {
            enter(permit);
            while (command.has("work")) {
                long time = System.currentTimeMillis();
                permit.check();
                command.report("worked", time);
                Thread.sleep(5);
            }
            finished.get();
        }
        return "";
    }

    private Permit acquire() throws InterruptedException {
        if (outer != null) {
            return semaphore().acquireInside(outer.held, command.duration("wait"));
        }
        return command.has("wait") ? semaphore().acquire(command.duration("wait")) : semaphore().acquire();
    }

    private void startAsync() {
        DistributedSemaphore semaphore = semaphore();
        CompletableFuture<Permit> acquired =
                command.has("wait") ? semaphore.acquireAsync(command.duration("wait")) : semaphore.acquireAsync();
        cancel = () -> {
            acquired.cancel(false);
            finished.cancel(false);
        };

        acquired.thenCompose(this::holdAsync).whenComplete((result, failure) -> {
            if (failure == null) {
                command.report("ended", "OK");
            } else {
                command.reportFailure(failure);
            }
        });
    }

    private CompletableFuture<Void> holdAsync(Permit permit) {
        enter(permit);
        return finished.exceptionally(canceled -> null)
                .thenCompose(unused -> permit.releaseAsync())
                .thenCompose(unused -> finished)
                .thenRun(permit::close); // it throws if the permit was lost
    }

    private void enter(Permit permit) {
        held = permit;
        permit.onLost().thenRun(() -> command.report("lost"));
        if (!permit.isGranted()) {
            command.report("entered");
            return;
        }

        String slots = permit.slots().stream()
                .map(range -> range.first() + "-" + range.last())
                .collect(Collectors.joining(","));
        command.report("entered", permit.holder(), permit.token(), permit.slot(), slots.isEmpty() ? "-" : slots);
    }

    private DistributedSemaphore semaphore() {
        DistributedSemaphore semaphore = client.semaphore(command.text("name"));
        for (String key : command.options().keySet()) {
            semaphore = switch (key) {
                case "capacity" -> semaphore.capacity(command.number(key));
                case "lease" -> semaphore.lease(command.duration(key));
                case "permits" -> semaphore.permits(command.number(key));
                case "cost" -> semaphore.cost(command.amount(key));
                case "group" -> semaphore.group(command.text(key));
                case "priority" -> semaphore.priority(command.duration(key));
                case "maxwaiters" -> semaphore.maxWaiters(command.number(key));
                case "label" -> semaphore.label(command.text(key));
                case "failopen" -> semaphore.failOpen(true);
                case "failopenlimit" -> semaphore.failOpenLimit(command.number(key));
                case "failopendelay" -> semaphore.failOpenDelay(command.duration(key));
                default -> semaphore;
            };
        }
        return semaphore;
    }
}
