package holdfast;

import java.nio.file.*;
import java.util.*;
import org.apache.cassandra.cql3.*;
import org.apache.cassandra.db.*;

/** Starts a server without clients, creates the schema, imports and checks every SSTable, and reads every row. Arguments: folder, schema file. */
public class Prove {
  public static void main(String[] arguments) {
    try {
      org.apache.cassandra.service.CassandraDaemon.main(new String[0]);
      for (String statement : Files.readString(Path.of(arguments[1])).split("\0")) {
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
}
