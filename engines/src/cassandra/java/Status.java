package holdfast;

import java.util.*;
import org.apache.cassandra.config.DatabaseDescriptor;
import org.apache.cassandra.db.Keyspace;
import org.apache.cassandra.db.marshal.UTF8Type;
import org.apache.cassandra.db.virtual.*;
import org.apache.cassandra.dht.LocalPartitioner;
import org.apache.cassandra.gms.*;
import org.apache.cassandra.locator.*;
import org.apache.cassandra.metrics.*;
import org.apache.cassandra.repair.autorepair.*;
import org.apache.cassandra.repair.state.*;
import org.apache.cassandra.schema.*;
import org.apache.cassandra.service.*;
import org.apache.cassandra.utils.*;

/** A virtual table with one row, which holds the `Status` of ../ring.ts. It asks no other node. */
class Status extends AbstractVirtualTable {
  static final String KEYSPACE = "holdfast_views";
  private final long startedAt = System.currentTimeMillis();

  Status() {
    super(table("status").addRegularColumn("value", UTF8Type.instance).build());
  }

  static TableMetadata.Builder table(String name) {
    return TableMetadata.builder(KEYSPACE, name).kind(TableMetadata.Kind.VIRTUAL)
      .partitioner(new LocalPartitioner(UTF8Type.instance)).addPartitionKeyColumn("name", UTF8Type.instance);
  }

  @Override public DataSet data() {
    TokenMetadata ring = StorageService.instance.getTokenMetadata();
    TokenMetadata owners = ring.cachedOnlyTokenMap();
    Set<InetAddressAndPort> members = new TreeSet<>(ring.getAllMembers());
    members.addAll(ring.getBootstrapTokens().valueSet());
    Map<String, Integer> copies = new TreeMap<>();
    List<String> rackless = new ArrayList<>();
    TreeMap<Integer, String> graces = new TreeMap<>();
    for (String name : Schema.instance.distributedKeyspaces().names()) {
      Keyspace keyspace = SchemaConstants.isSystemKeyspace(name) ? null : Schema.instance.getKeyspaceInstance(name);
      if (keyspace == null) continue;
      if (keyspace.getReplicationStrategy() instanceof SimpleStrategy) rackless.add(name);
      for (TableMetadata each : keyspace.getMetadata().tables) {
        // Rows that expire before their deletion is forgotten cannot return.
        int grace = each.params.gcGraceSeconds, life = each.params.defaultTimeToLive;
        if (grace > 0 && (life == 0 || life > grace)) graces.put(grace, each.toString());
      }
      copies.put(name, keyspace.getReplicationStrategy().getReplicationFactor().allReplicas);
    }
    Map<String, Object> status = new HashMap<>();
    status.put("members", members.stream().map(each -> member(ring, each)).toList());
    status.put("owners", owners.sortedTokens().stream().map(token -> text(owners.getEndpoint(token))).toList());
    status.put("copies", copies);
    status.put("rackless", rackless);
    status.put("absences", Absences.seconds());
    if (!graces.isEmpty()) status.put("shortestGrace", Map.of("seconds", graces.firstKey(), "table", graces.firstEntry().getValue()));
    if (new java.io.File("zones.json").exists()) status.put("zones", JsonUtils.decodeJson(Roles.read("zones.json")));
    status.put("repairs", repairs());
    status.put("schema", String.valueOf(Schema.instance.getVersion()));
    status.put("version", FBUtilities.getReleaseVersionString());
    status.put("connections", ClientMetrics.instance.allConnectedClients().size());
    status.put("writes", ClientRequestsMetricsHolder.writeMetrics.latency.getCount());
    status.put("wanted", JsonUtils.decodeJson(Roles.read("settings.json")));
    status.put("started", JsonUtils.decodeJson(Roles.read("settings-at-start.json")));
    return new SimpleDataSet(metadata()).row("local").column("value", JsonUtils.writeAsJsonString(status));
  }

  static String text(InetAddressAndPort endpoint) {
    return com.google.common.net.InetAddresses.toAddrString(endpoint.getAddress());
  }

  private static Map<String, Object> member(TokenMetadata ring, InetAddressAndPort endpoint) {
    EndpointState gossip = Gossiper.instance.getEndpointStateForEndpoint(endpoint);
    String state = ring.isLeaving(endpoint) ? "leaving" : ring.isMember(endpoint) ? "normal" : "joining";
    return Map.of("address", text(endpoint), "id", String.valueOf(ring.getHostId(endpoint)), "state", state, "isUp", gossip != null && gossip.isAlive(),
      "rack", DatabaseDescriptor.getEndpointSnitch().getRack(endpoint));
  }

  private Map<String, Object> repairs() {
    AutoRepairConfig.RepairType full = AutoRepairConfig.RepairType.FULL;
    AutoRepairState round = AutoRepair.instance.isSetupDone ? AutoRepair.instance.getRepairState(full) : null;
    long endedAt = round == null ? 0 : round.getLastRepairTime();
    long begunAt = round == null ? 0 : endedAt - 1000L * (round.getNodeRepairTimeInSec() + 1);
    // The scheduler's own count can miss failures, because a failed repair also reports that it is complete.
    List<CoordinatorState> ended = new ArrayList<>(ActiveRepairService.instance().coordinators());
    ended.removeIf(each -> each.getResult() == null || each.getLastUpdatedAtMillis() < begunAt);
    ended.sort(Comparator.comparingLong(each -> each.getLastUpdatedAtMillis()));
    List<CoordinatorState> failed = new ArrayList<>();
    for (CoordinatorState repair : ended) {
      failed.removeIf(earlier -> earlier.keyspace.equals(repair.keyspace) && covers(repair, earlier));
      if (repair.getResult().kind == Completable.Result.Kind.FAILURE) failed.add(repair);
    }
    return Map.of(
      "ageMs", System.currentTimeMillis() - (endedAt == 0 ? startedAt : endedAt),
      "intervalMs", 1000L * DatabaseDescriptor.getAutoRepairConfig().getRepairMinInterval(full).toSeconds(),
      "failed", failed.stream().map(each -> each.keyspace).distinct().toList());
  }

  private static boolean covers(CoordinatorState later, CoordinatorState earlier) {
    Collection<String> tables = later.options.getColumnFamilies();
    boolean hasTables = tables.isEmpty() || tables.equals(earlier.options.getColumnFamilies());
    return hasTables && (!later.options.isSubrangeRepair() || later.options.getRanges().containsAll(earlier.options.getRanges()));
  }
}
