package holdfast;

import java.util.Optional;
import org.apache.cassandra.db.virtual.*;
import org.apache.cassandra.metrics.ClientMetrics;
import org.apache.cassandra.transport.*;
import org.apache.commons.lang3.reflect.FieldUtils;

/** A virtual table of the roles that are connected. Deleting a row closes the role's connections. */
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
}
