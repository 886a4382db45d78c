package tidemark.client;

import java.net.URI;
import java.net.URISyntaxException;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Where a node listens.
 *
 * @param isConfigured the application has given the address, and no node
 */
record Endpoint(String host, int port, boolean isEncrypted, boolean isConfigured) {
  private static final Pattern FORM = Pattern.compile("(?:(https?)://)?([^/@?#]+:\\d{1,5})/?");
  private static final Pattern LOOPBACK = Pattern.compile("localhost|\\[::1]|127(\\.\\d{1,3}){3}");

  /** An address without a scheme is encrypted if {@code hasTls}. */
  static Endpoint parse(String given, boolean hasTls, boolean isConfigured) {
    Matcher form = FORM.matcher(given);
    String invalid = '"' + given + "\" is not a valid address: give host:port";
    if (!form.matches()) {
      throw new IllegalArgumentException(invalid);
    }
    URI parsed;
    try {
      parsed = new URI("//" + form.group(2)).parseServerAuthority();
    } catch (URISyntaxException e) {
      throw new IllegalArgumentException(invalid + " (" + e.getReason() + ")", e);
    }
    if (parsed.getPort() > 65535) {
      throw new IllegalArgumentException(invalid);
    }
    return new Endpoint(
        parsed.getHost(), parsed.getPort(), hasTls && !"http".equals(form.group(1)), isConfigured);
  }

  String address() {
    return host + ":" + port;
  }

  /** Throws unless credentials may go there. */
  void checkPrivate() {
    if (!isEncrypted && !LOOPBACK.matcher(host).matches()) {
      throw new IllegalArgumentException(
          "credentials would go to "
              + address()
              + " in plain text: put https:// before its address");
    }
  }
}
