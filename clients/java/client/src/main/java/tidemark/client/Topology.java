package tidemark.client;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.failedFuture;
import static tidemark.client.Futures.guarded;
import static tidemark.client.Futures.onDone;
import static tidemark.client.Log.LOG;
import static tidemark.client.Time.now;

import java.lang.System.Logger.Level;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.Deque;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import tidemark.v1.ClusterGrpc;
import tidemark.v1.GetClusterInfoRequest;
import tidemark.v1.GetClusterInfoResponse;
import tidemark.v1.MemberInfo;
import tidemark.v1.Reason;

/**
 * Tracks the members of the cluster, and chooses the node for the next call.
 *
 * <p>The preferred node is the leader as far as known. Nodes forward, so a wrong guess costs time
 * and never correctness.
 */
final class Topology {
  private static final long INFO_TIMEOUT_MS = 1000;

  /** For the response of a node that waits for an election. */
  private static final long SUCCESSOR_TIMEOUT_MS = 1500;

  /** However many calls fail, the nodes are asked at most this often. */
  private static final long REFRESH_PAUSE_MS = 200;

  private static final int NODES_MAX = 64;

  /** The highest term counts, and of its responses the leader's own. */
  private static final Comparator<GetClusterInfoResponse> RECENCY =
      Comparator.comparingLong(GetClusterInfoResponse::getTerm)
          .thenComparingLong(GetClusterInfoResponse::getLeaderId)
          .thenComparing(info -> info.getNodeId() == info.getLeaderId());

  /** It has the info or the failure. */
  private record Answer(Node node, GetClusterInfoResponse info, Failure failure) {}

  /** The latest one that the nodes have named. */
  private record Leadership(String address, long id, long term) {}

  private final Connector connector;
  private final Identity identity;
  private final Loop loop;

  /** They stay, in case the members cannot be reached at the addresses that they advertise. */
  private final List<Node> seeds;

  private final Set<Node> nodes = new LinkedHashSet<>();

  /** Former members, whose streams may still be open. */
  private final Deque<Node> retired = new ArrayDeque<>();

  /** The seeds that led to another cluster while the pinned one was responding. */
  private final Set<Node> neighbours = new HashSet<>();

  private volatile Node preferred;
  private Leadership leadership = new Leadership("", 0, 0);
  private boolean isSettled;
  private boolean isCheckingForMove;
  private CompletableFuture<Void> refreshWanted = new CompletableFuture<>();

  Topology(Connector connector) {
    this.connector = connector;
    identity = connector.identity;
    loop = connector.loop;
    seeds = connector.seeds.stream().map(endpoint -> new Node(endpoint, connector)).toList();
    nodes.addAll(seeds);
    preferred = seeds.get(0);
    connector.isReplaced = this::isReplaced;
  }

  Node preferred() {
    return preferred;
  }

  void learnFrom(Node node, Failure failure) {
    node.learnFrom(failure);
    if (failure.reason() == Reason.OTHER_CLUSTER && !connector.discovers) {
      checkForMove();
    }
    Failure.Move move = failure.rule().move();
    if (move == Failure.Move.STAY) {
      return;
    }
    if (move == Failure.Move.AVOID) {
      node.failed();
    }
    Node named =
        move == Failure.Move.FOLLOW_HINT
            ? nodeAt(failure.error.getLeaderHint().getAddress())
            : null;
    if (named != null && named != node && !named.isAvoided()) {
      prefer(named);
    } else if (move != Failure.Move.STAY_AND_REFRESH && node == preferred) {
      prefer(after(node));
    }
    refreshWanted.complete(null);
  }

  /**
   * Asks all nodes about the cluster. If none of the pinned cluster responds, it fails with the
   * reason.
   */
  CompletableFuture<Void> refresh() {
    Identity.Pin pin = identity.pin;
    List<CompletableFuture<Answer>> asked = List.copyOf(nodes).stream().map(Topology::ask).toList();
    return CompletableFuture.allOf(asked.toArray(CompletableFuture<?>[]::new))
        .thenCompose(all ->
            // Another round may have moved the client meanwhile.
            identity.pin == pin
                ? conclude(asked.stream().map(CompletableFuture::join).toList())
                : refresh());
  }

  /** Follows the leader until the client closes. */
  void keepFresh() {
    long began = now();
    refreshWanted = new CompletableFuture<>();
    onDone(
        refresh(),
        (nothing, thrown) -> loop.schedule(began + REFRESH_PAUSE_MS - now(), this::rest));
  }

  void close() {
    known().forEach(node -> node.pool.close());
  }

  /** Whether the node at this address has led, and another node names a later leader. */
  private CompletableFuture<Boolean> isReplaced(String address, CompletableFuture<?> wanted) {
    Leadership known = leadership;
    Optional<Node> witness =
        nodes.stream()
            .filter(node -> !node.address.equals(address))
            .min(Comparator.comparing(Node::isAvoided));
    if (!known.address.equals(address) || witness.isEmpty()) {
      return completedFuture(false);
    }
    var headers = Map.of("tidemark-silent-leader", Long.toUnsignedString(known.id));
    var attempt = new Attempt(now() + SUCCESSOR_TIMEOUT_MS, new Bond(), headers, wanted);
    var request = GetClusterInfoRequest.getDefaultInstance();
    return guarded(
            () -> witness.get().unary(ClusterGrpc.getGetClusterInfoMethod(), request, attempt))
        .handle((info, thrown) ->
            thrown == null
                && info.getTerm() > known.term
                && info.getLeaderId() != 0
                && info.getLeaderId() != known.id);
  }

  /** While nothing is wrong it is enough that the preferred node says that it leads. */
  private void rest() {
    if (!isSettled || refreshWanted.isDone()) {
      keepFresh();
      return;
    }
    long due = now() + connector.settings.refreshIntervalMs();
    refreshWanted = loop.sleep(connector.settings.refreshIntervalMs());
    onDone(
        refreshWanted,
        (woken, never) -> loop.schedule(0, now() < due ? this::keepFresh : this::confirm));
  }

  private void confirm() {
    refreshWanted = new CompletableFuture<>();
    onDone(
        ask(preferred),
        (answer, never) -> {
          GetClusterInfoResponse info = answer.info;
          // If it knows a nonce that the pin lacks, a configured address must be asked.
          isSettled =
              info != null
                  && info.getClusterIdentity().equals(identity.text())
                  && info.getLeaderId() == info.getNodeId()
                  && adopt(List.of(answer));
          loop.schedule(0, this::rest);
        });
  }

  private CompletableFuture<Void> conclude(List<Answer> answers) {
    var infos = new ArrayList<Answer>();
    var foreign = new LinkedHashMap<Node, Failure>();
    var lost = new ArrayList<String>();
    boolean isCallerRefused = false;
    for (Answer answer : answers) {
      Node node = answer.node;
      Failure failure = answer.failure;
      if (failure == null) {
        node.succeeded();
        neighbours.remove(node);
        infos.add(answer);
        continue;
      }
      if (failure.isOfClassPath()) {
        return failedFuture(failure);
      }
      node.learnFrom(failure);
      isCallerRefused |= failure.isAboutCaller();
      if (failure.foreignIdentity() != null && seeds.contains(node)) {
        foreign.put(node, failure);
      }
      if (failure.reason() == Reason.OTHER_CLUSTER || failure.outcome != Failure.Outcome.REFUSED) {
        node.failed();
        lost.add(node.address + ": " + failure.getMessage());
      }
    }
    if (!infos.isEmpty()) {
      neighbours.addAll(foreign.keySet());
    }
    // A caller that is refused gains nothing by asking again soon.
    isSettled = (!infos.isEmpty() && connector.discovers) ? adopt(infos) : isCallerRefused;
    if (lost.size() < answers.size()) {
      return completedFuture(null);
    }
    // Another round may have discovered members meanwhile.
    boolean wereAllAsked = answers.stream().map(Answer::node).toList().containsAll(nodes);
    if (wereAllAsked && moveIfReplaced(foreign)) {
      return refresh();
    }
    boolean isHopeless = identity.isStrict && foreign.size() == seeds.size();
    return failedFuture(
        isHopeless ? foreign.get(seeds.get(0)) : Failure.broken(String.join("; ", lost)));
  }

  /**
   * After a round in which no node of the pinned cluster has responded, with the seeds of another
   * one.
   */
  private boolean moveIfReplaced(Map<Node, Failure> foreign) {
    List<String> all = foreign.values().stream().map(Failure::foreignIdentity).toList();
    // Members that have not applied the nonce yet report less.
    String reported = all.stream().max(Comparator.comparingInt(String::length)).orElse("");
    if (identity.isStrict || reported.isEmpty() || !all.stream().allMatch(reported::startsWith)) {
      return false;
    }
    if (foreign.size() < seeds.size() && !Collections.disjoint(foreign.keySet(), neighbours)) {
      return false;
    }
    // A node that is only slow keeps its connection.
    if (reported.startsWith(identity.text())
        || nodes.stream().anyMatch(node -> node.pool.isConnected())) {
      return false;
    }
    identity.move(reported);
    List<Node> former = known().stream().filter(node -> !seeds.contains(node)).toList();
    nodes.retainAll(seeds);
    retired.clear();
    foreign.keySet().forEach(Node::succeeded);
    prefer(foreign.keySet().iterator().next());
    former.forEach(node -> node.pool.close());
    return true;
  }

  /** Without discovery nothing else asks the nodes. */
  private void checkForMove() {
    if (!isCheckingForMove) {
      isCheckingForMove = true;
      onDone(
          refresh(),
          (nothing, thrown) -> loop.schedule(REFRESH_PAUSE_MS, () -> isCheckingForMove = false));
    }
  }

  /** Takes over what the responses say, and tells whether the leader is preferred now. */
  private boolean adopt(List<Answer> answers) {
    GetClusterInfoResponse newest = answers.stream().map(Answer::info).max(RECENCY).orElseThrow();
    // Where a node has responded it can be reached, whatever address it goes by among the members.
    var members = new TreeMap<Long, Node>();
    answers.forEach(answer -> members.putIfAbsent(answer.info.getNodeId(), answer.node));
    for (MemberInfo member : newest.getMembersList()) {
      members.computeIfAbsent(member.getNodeId(), id -> nodeAt(member.getClientAddress()));
    }
    retired.addAll(nodes);
    nodes.clear();
    nodes.addAll(members.values());
    nodes.addAll(seeds);
    retired.removeAll(nodes);
    while (retired.size() > NODES_MAX) {
      retired.remove().pool.close();
    }
    Node leader = members.get(newest.getLeaderId());
    if (leader != null) {
      leadership = new Leadership(leader.address, newest.getLeaderId(), newest.getTerm());
    }
    boolean isFound = leader != null && !leader.isAvoided();
    if (isFound) {
      prefer(leader);
    } else if (!nodes.contains(preferred)) {
      prefer(nodes.iterator().next());
    }
    return isFound;
  }

  /** The known node with this address, a new one if the client may learn it, or null. */
  private Node nodeAt(String address) {
    for (Node node : nodes) {
      if (node.address.equals(address)) {
        return node;
      }
    }
    if (!connector.discovers || nodes.size() >= NODES_MAX) {
      return null;
    }
    try {
      var node = new Node(connector.endpoint(address, false), connector);
      nodes.add(node);
      return node;
    } catch (IllegalArgumentException noAddress) {
      return null;
    }
  }

  /** The next node that is not avoided, or else the next one. */
  private Node after(Node node) {
    var ring = new ArrayList<>(nodes);
    Collections.rotate(ring, -ring.indexOf(node) - 1);
    return ring.stream()
        .filter(other -> other != node && !other.isAvoided())
        .findFirst()
        .orElse(ring.get(0));
  }

  private List<Node> known() {
    return Stream.concat(nodes.stream(), retired.stream()).toList();
  }

  private void prefer(Node node) {
    if (node != preferred) {
      LOG.log(Level.DEBUG, "turning from {0} to {1}", preferred.address, node.address);
      preferred = node;
    }
  }

  private static CompletableFuture<Answer> ask(Node node) {
    return node.clusterInfo(now() + INFO_TIMEOUT_MS)
        .handle((info, thrown) ->
            new Answer(node, info, thrown == null ? null : Failure.from(Futures.unwrap(thrown))));
  }
}
