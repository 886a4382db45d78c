package tidemark.client;

/** Keeps the calls of one save, read or decision at one cluster. */
final class Bond {
  private volatile Identity.Pin pin;
  private volatile boolean isFixed;

  /** The identity of the cluster that the latest call went to. */
  String identity() {
    return pin == null ? "" : pin.text;
  }

  /** From now on, calls go only where the latest one went. */
  void fix() {
    isFixed = true;
  }

  /** Comes right before each call is sent. Its exception is final. */
  void check(Identity.Pin current) {
    if (!isFixed || pin == null) {
      pin = current;
    } else if (current != pin && !current.text.startsWith(pin.text)) {
      throw Identity.otherCluster(
              "this cannot go on, because the client now talks to", current.text, pin.text)
          .exception();
    }
  }
}
