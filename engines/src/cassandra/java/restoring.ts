// Java programs that read an unpacked backup, whose folders are NODE/KEYSPACE/TABLE.
import { LAYOUT } from '../layout.js';

/** Has the node's server stream each table to the replicas that own its rows. Unlike sstableloader, it needs no password among its arguments. */
export const LOAD = `
import java.nio.file.*;
import java.util.*;
import javax.management.*;
import org.apache.cassandra.service.StorageServiceMBean;
import javax.management.remote.*;

public class Load {
  public static void main(String[] arguments) throws Exception {
    JMXServiceURL url = new JMXServiceURL("service:jmx:rmi:///jndi/rmi://127.0.0.1:" + Files.readString(Path.of("${LAYOUT.jmxPort}")) + "/jmxrmi");
    String[] login = Files.readString(Path.of("${LAYOUT.jmxPassword}")).trim().split(" ");
    try (JMXConnector server = JMXConnectorFactory.connect(url, Map.of(JMXConnector.CREDENTIALS, login))) {
      ObjectName name = new ObjectName("org.apache.cassandra.db:type=StorageService");
      StorageServiceMBean storage = JMX.newMBeanProxy(server.getMBeanServerConnection(), name, StorageServiceMBean.class);
      // A new cluster has no clients that a limit would protect.
      int limit = storage.getStreamThroughputMebibytesPerSec();
      try {
        limitTo(storage, 0);
        for (Path table : tablesIn(arguments[0])) storage.bulkLoad(table.toString());
      } finally {
        limitTo(storage, limit);
      }
    }
  }

  private static void limitTo(StorageServiceMBean storage, int rate) {
    storage.setStreamThroughputMebibytesPerSec(rate);
    storage.setEntireSSTableStreamThroughputMebibytesPerSec(rate);
  }

  static List<Path> tablesIn(String folder) throws Exception {
    try (var files = Files.walk(Path.of(folder).toAbsolutePath())) {
      return files.filter(file -> file.toString().endsWith("-Data.db")).map(Path::getParent).distinct().toList();
    }
  }
}`;

/** Starts a server without clients, creates the schema, imports and checks every SSTable, and reads every row. Arguments: folder, schema file. */
export const PROVE = `
import java.nio.file.*;
import java.util.*;
import org.apache.cassandra.cql3.*;
import org.apache.cassandra.db.*;

public class Prove {
  public static void main(String[] arguments) {
    try {
      org.apache.cassandra.service.CassandraDaemon.main(new String[0]);
      for (String statement : Files.readString(Path.of(arguments[1])).split("\\0")) {
        if (!statement.isEmpty()) QueryProcessor.process(statement, ConsistencyLevel.ONE);
      }
      Set<ColumnFamilyStore> tables = new HashSet<>();
      for (Path folder : Load.tablesIn(arguments[0])) tables.add(importFrom(folder));
      long rows = 0;
      for (ColumnFamilyStore table : tables) {
        for (UntypedResultSet.Row row : QueryProcessor.executeInternalWithPaging("SELECT * FROM " + table.metadata(), 100)) rows++;
      }
      System.out.println("rows read: " + rows);
      Runtime.getRuntime().halt(0);
    } catch (Throwable error) {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    }
  }

  private static ColumnFamilyStore importFrom(Path folder) {
    ColumnFamilyStore table = Keyspace.open(folder.getParent().getFileName().toString()).getColumnFamilyStore(folder.getFileName().toString());
    table.disableAutoCompaction();
    boolean resetLevel = true, clearRepaired = true, verify = true, verifyTokens = false, invalidateCaches = false, extended = true, copy = false;
    List<String> failed = table.importNewSSTables(Set.of(folder.toString()), resetLevel, clearRepaired, verify, verifyTokens, invalidateCaches, extended, copy);
    if (!failed.isEmpty()) throw new IllegalStateException("The SSTables of " + table.metadata() + " could not be imported.");
    return table;
  }
}`;
