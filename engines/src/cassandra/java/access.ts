// Java classes that decide who may connect to a server. See ../README.md.
import { LAYOUT } from '../layout.js';

/** Creates Holdfast's superuser in place of the default one. The write is local, so it needs no other node. */
export const ROLES = `
import java.nio.file.*;
import java.util.List;
import java.util.concurrent.Callable;
import org.apache.cassandra.cql3.QueryProcessor;
import org.apache.cassandra.db.virtual.*;

public class Roles extends org.apache.cassandra.auth.CassandraRoleManager {
  @Override protected void scheduleSetupTask(Callable<Void> createDefaultRole) {}

  @Override public void setup() {
    super.setup();
    List<String> login = read("${LAYOUT.superuser}").lines().toList();
    String insert = "INSERT INTO system_auth.roles (role, salted_hash, is_superuser, can_login) VALUES (?, ?, true, true) USING TIMESTAMP 1";
    QueryProcessor.executeOnceInternal(insert, login.get(0), login.get(1));
    VirtualKeyspaceRegistry.instance.register(new VirtualKeyspace(Status.KEYSPACE, List.<VirtualTable>of(new Status(), new Sessions())));
  }

  static String read(String file) {
    try {
      return Files.readString(Path.of(file));
    } catch (java.io.IOException error) {
      throw new java.io.UncheckedIOException(error);
    }
  }
}`;

/** Gossip answers on a connection of its own, so a server that nobody connects to can neither learn nor spread anything. */
export const BANS = `
import java.net.InetAddress;
import com.google.common.net.InetAddresses;

public class Bans extends org.apache.cassandra.auth.AllowAllInternodeAuthenticator {
  @Override public boolean authenticate(InetAddress address, int port, java.security.cert.Certificate[] chain, InternodeConnectionDirection direction) {
    return direction == InternodeConnectionDirection.INBOUND || Roles.read("${LAYOUT.banned}").lines().noneMatch(InetAddresses.toAddrString(address)::equals);
  }
}`;

/** A virtual table of the roles that are connected. Deleting a row closes the role's connections. */
export const SESSIONS = `
import java.util.Optional;
import org.apache.cassandra.db.virtual.*;
import org.apache.cassandra.metrics.ClientMetrics;
import org.apache.cassandra.transport.*;
import org.apache.commons.lang3.reflect.FieldUtils;

class Sessions extends AbstractMutableVirtualTable {
  Sessions() {
    super(Status.table("sessions").build());
  }

  @Override public DataSet data() {
    SimpleDataSet rows = new SimpleDataSet(metadata());
    for (ConnectedClient client : ClientMetrics.instance.allConnectedClients()) client.username().ifPresent(name -> rows.row(name));
    return rows;
  }

  @Override protected void applyPartitionDeletion(ColumnValues key) {
    String role = key.value(0);
    try {
      for (ConnectedClient client : ClientMetrics.instance.allConnectedClients()) {
        if (client.username().equals(Optional.of(role))) ((Connection) FieldUtils.readField(client, "connection", true)).channel().close();
      }
    } catch (IllegalAccessException error) {
      throw new IllegalStateException(error);
    }
  }
}`;

/** The main class. On the command line, these properties would also start Java's own JMX agent. */
export const SERVER = `
public class Server {
  public static void main(String[] arguments) {
    System.setProperty("com.sun.management.jmxremote.authenticate", "true");
    System.setProperty("com.sun.management.jmxremote.password.file", "${LAYOUT.jmxPassword}");
    org.apache.cassandra.service.CassandraDaemon.main(arguments);
  }
}`;
