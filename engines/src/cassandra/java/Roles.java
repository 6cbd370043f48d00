package holdfast;

import java.nio.file.*;
import java.util.List;
import java.util.concurrent.Callable;
import org.apache.cassandra.cql3.QueryProcessor;
import org.apache.cassandra.db.virtual.*;

/** Creates Holdfast's superuser in place of the default one. The write is local, so it needs no other node. */
public class Roles extends org.apache.cassandra.auth.CassandraRoleManager {
  @Override protected void scheduleSetupTask(Callable<Void> createDefaultRole) {}

  @Override public void setup() {
    super.setup();
    Bans.dropMessages();
    List<String> login = read("superuser").lines().toList();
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
}
