package io.github.semserver;

import java.io.BufferedReader;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;

/** A user and the source of its password. It is not a record, whose string form would show the password. */
final class Login {
    /** Empty for the default user. */
    private final String user;

    // Exactly one of these is null.
    private final String password;
    private final Path passwordFile;

    private Login(String user, String password, Path passwordFile) {
        this.user = user;
        this.password = password;
        this.passwordFile = passwordFile;
    }

    static Login withPassword(String user, String password) {
        return new Login(user, password, null);
    }

    /** Returns the login of the builder, or else that of the environment, or else null. Empty strings are unset. */
    static Login choose(String user, String password, Path passwordFile, Map<String, String> environment) {
        if (!user.isEmpty() || !password.isEmpty() || passwordFile != null) {
            return of(user, password, passwordFile, "password or passwordFile");
        }

        String file = environment.getOrDefault("SEMSERVER_PASSWORD_FILE", "");
        return of(
                environment.getOrDefault("SEMSERVER_USER", ""),
                environment.getOrDefault("SEMSERVER_PASSWORD", ""),
                file.isEmpty() ? null : Path.of(file),
                "SEMSERVER_PASSWORD or SEMSERVER_PASSWORD_FILE");
    }

    private static Login of(String user, String password, Path passwordFile, String choices) {
        if (!password.isEmpty() && passwordFile != null) {
            throw new IllegalArgumentException("set either " + choices + ", but not both");
        }
        if (!password.isEmpty()) {
            return withPassword(user, password);
        }
        if (passwordFile != null) {
            return withPasswordFile(user, passwordFile);
        }
        if (!user.isEmpty()) {
            throw new IllegalArgumentException("a username requires a password; set " + choices);
        }
        return null;
    }

    /** Reads the file once, so that a mistake is reported now instead of at the first request. */
    private static Login withPasswordFile(String user, Path passwordFile) {
        String password;
        try {
            password = readPassword(passwordFile);
        } catch (Failure e) {
            throw new IllegalArgumentException(e.getMessage(), e.getCause());
        }
        boolean isPipe = !Files.isRegularFile(passwordFile); // it can be read only once
        return isPipe ? withPassword(user, password) : new Login(user, null, passwordFile);
    }

    /**
     * Returns the AUTH command. It reads the password file each time, so that the password can be rotated. It always
     * names the user, because a server that has no password yet accepts only that form.
     */
    List<String> command() throws Failure {
        String secret = passwordFile == null ? password : readPassword(passwordFile);
        return List.of("AUTH", user.isEmpty() ? "default" : user, secret);
    }

    private static String readPassword(Path file) throws Failure {
        String line;
        try (BufferedReader reader = Files.newBufferedReader(file)) {
            line = reader.readLine();
        } catch (IOException e) {
            if (isPath(file)) {
                throw new Failure(Failure.Kind.MISCONFIGURED, "cannot read the password file " + file, e);
            }
            // The path may be the password itself, given in place of its file. The message of e repeats it.
            String cause = e.getClass().getSimpleName();
            throw new Failure(Failure.Kind.MISCONFIGURED, "cannot read the password file: " + cause, null);
        }

        if (line == null || line.isEmpty()) {
            throw new Failure(Failure.Kind.MISCONFIGURED, "the password file " + file + " is empty", null);
        }
        return line;
    }

    /** Reports whether the first name of a path exists. */
    private static boolean isPath(Path file) {
        Path first = file;
        while (first.getNameCount() > 1) {
            first = first.getParent();
        }
        return Files.exists(first);
    }
}
