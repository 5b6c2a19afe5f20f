package io.github.semserver;

import java.util.List;

/** An option of {@link Semserver#createSemaphore}. */
public final class CreateOption {
    private final List<Object> arguments;

    private CreateOption(Object... arguments) {
        this.arguments = List.of(arguments);
    }

    /** Accepts an existing semaphore, whatever its capacity and settings. */
    public static CreateOption ifAbsent() {
        return new CreateOption("IFABSENT");
    }

    /** Makes later fencing tokens exceed this one. In cluster mode, that affects all semaphores for good. */
    public static CreateOption minToken(long token) {
        return new CreateOption("MINTOKEN", token);
    }

    List<Object> arguments() {
        return arguments;
    }
}
