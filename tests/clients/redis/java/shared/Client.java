package shared;

import java.util.List;

/** Adapts one Redis client library to the scenario. */
public interface Client {

  /** Connects to the target with default settings. */
  Link connect(Target target) throws Exception;

  /** Connects with the default timeout, or a shorter one if the default is too long for a test. */
  Link impatient(Target target) throws Exception;

  /** Describes the default timeout and the one that impatient uses. */
  String describeTimeout();

  /** Reports whether the request stays queued after the client times out. */
  boolean staysQueued();

  /** Connects with a timeout that is long enough for the wait. */
  Link patient(Target target) throws Exception;

  /** Describes the setting that patient uses. */
  String describeFix();

  /** Returns the text of an error reply, or null for other failures. */
  String words(Throwable e);

  /** A connection or a pool. */
  interface Link extends AutoCloseable {

    /** Sends one command and returns the decoded reply. Arguments are String or byte[]. */
    Object call(Object... words) throws Exception;

    /** Acquires a permit with a 30 s lease, or returns null. */
    Grant acquire(String key, String holder) throws Exception;

    /** Like acquire, but waits for up to the given number of milliseconds. */
    Grant await(String key, String holder, int wait) throws Exception;

    /** Renews for 45 s and returns the granted lease. */
    long renew(String key, String holder, long token) throws Exception;

    /** Releases the permit. Returns 0 if it was not held. */
    long release(String key, String holder, long token) throws Exception;

    /** Sends the commands in a pipeline and returns the replies. */
    List<?> pipeline(List<String[]> commands) throws Exception;

    /** Sends the commands between MULTI and EXEC and returns the replies. */
    List<?> transaction(List<String[]> commands) throws Exception;
  }

  /** A decoded SEM.ACQUIRE reply. */
  record Grant(String holder, long token, long slot, long lease) {}
}
