package tidemark.client;

import static tidemark.client.Log.LOG;

import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Runs a worker or a projection on a thread of its own, and can be stopped and started again with
 * the application. It is thread-safe. While it runs, the JVM does not end.
 */
public final class Background implements AutoCloseable {
  private final String what;
  private final long patienceMs;
  private final Runnable work;
  private final ReentrantLock lock = new ReentrantLock();
  private volatile Thread thread;
  private volatile Throwable failure;

  /** An interrupt must end {@code work}. */
  Background(String what, long patienceMs, Runnable work) {
    this.what = what;
    this.patienceMs = patienceMs;
    this.work = work;
  }

  /** Starts it unless it runs, also after a stop or a failure, and returns at once. */
  public void start() {
    lock.lock();
    try {
      if (!isRunning()) {
        failure = null;
        var started = new Thread(this::run, "tidemark " + what);
        started.setDaemon(false);
        thread = started;
        started.start();
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Stops it, and waits until it has ended. The handlers of a worker have their {@link
   * WorkerOptions#grace}, and the batch of a projection has 20 s.
   */
  public void stop() {
    Thread stopped;
    lock.lock();
    try {
      stopped = thread;
      thread = null;
    } finally {
      lock.unlock();
    }
    if (stopped != null) {
      stopped.interrupt();
      await(stopped);
    }
  }

  /** True from {@link #start} until {@link #stop} or a failure. */
  public boolean isRunning() {
    return thread != null && failure == null;
  }

  /** What has ended it since its last start, as for a health check. It is logged, too. */
  public Optional<Throwable> failure() {
    return Optional.ofNullable(failure);
  }

  /** As {@link #stop}. */
  @Override
  public void close() {
    stop();
  }

  private void run() {
    try {
      work.run();
    } catch (RuntimeException | Error e) {
      // A handler may answer the interrupt of a stop with any exception.
      if (thread == Thread.currentThread()) {
        LOG.log(Level.ERROR, "the " + what + " has ended", e);
        failure = e;
      }
    }
  }

  private void await(Thread stopped) {
    if (stopped == Thread.currentThread()) {
      return;
    }
    try {
      stopped.join(patienceMs);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
    if (stopped.isAlive()) {
      LOG.log(Level.WARNING, "the {0} was stopped, but its handler still runs", what);
    }
  }
}
