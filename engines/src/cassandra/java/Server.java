package holdfast;

/** The main class. On the command line, these properties would also start Java's own JMX agent. */
public class Server {
  public static void main(String[] arguments) {
    System.setProperty("com.sun.management.jmxremote.authenticate", "true");
    System.setProperty("com.sun.management.jmxremote.password.file", "jmx.password");
    org.apache.cassandra.service.CassandraDaemon.main(arguments);
  }
}
