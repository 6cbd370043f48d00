package holdfast;

import java.nio.file.*;
import java.util.*;
import javax.management.*;
import org.apache.cassandra.service.StorageServiceMBean;
import javax.management.remote.*;

/** Has the node's server stream each table to the replicas that own its rows. Unlike sstableloader, it needs no password among its arguments. */
public class Load {
  public static void main(String[] arguments) throws Exception {
    JMXServiceURL url = new JMXServiceURL("service:jmx:rmi:///jndi/rmi://127.0.0.1:" + Files.readString(Path.of("jmx.port")) + "/jmxrmi");
    String[] login = Files.readString(Path.of("jmx.password")).trim().split(" ");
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

  /** The folders of an unpacked backup are NODE/KEYSPACE/TABLE. */
  static List<Path> tablesIn(String folder) throws Exception {
    try (var files = Files.walk(Path.of(folder).toAbsolutePath())) {
      return files.filter(file -> file.toString().endsWith("-Data.db")).map(Path::getParent).distinct().toList();
    }
  }
}
