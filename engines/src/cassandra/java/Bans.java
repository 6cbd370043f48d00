package holdfast;

import java.security.cert.*;
import java.util.List;
import java.util.concurrent.TimeUnit;
import com.google.common.net.InetAddresses;
import org.apache.cassandra.concurrent.ScheduledExecutors;
import org.apache.cassandra.net.MessagingService;

/**
 * Every message arrives on a connection that its sender opened, so refusing those silences a server. It is known by its certificate,
 * because its source address may be another. Refusing outgoing connections would make the server retry them for ever.
 * A machine that was paused or cut off still has its connections, so its messages are dropped too.
 */
public class Bans extends org.apache.cassandra.auth.AllowAllInternodeAuthenticator {
  private static final Integer IP_ADDRESS = 7;
  private static volatile List<java.net.InetAddress> senders = List.of();

  private static java.util.stream.Stream<String> all() {
    return java.util.stream.Stream.concat(Roles.read("banned-addresses").lines(), Absences.shutOut());
  }

  static void dropMessages() {
    Runnable read = () -> senders = all().filter(InetAddresses::isInetAddress).map(InetAddresses::forString).toList();
    ScheduledExecutors.scheduledTasks.scheduleWithFixedDelay(read, 0, 1, TimeUnit.SECONDS);
    ScheduledExecutors.optionalTasks.scheduleAtFixedRate(Absences::tick, 0, Absences.TICK_SECONDS, TimeUnit.SECONDS);
    MessagingService.instance().inboundSink.add(message -> !senders.contains(message.from().getAddress()));
  }

  @Override public boolean authenticate(java.net.InetAddress source, int port, Certificate[] chain, InternodeConnectionDirection direction) {
    if (direction != InternodeConnectionDirection.INBOUND) return true;
    if (chain == null) return false;
    try {
      List<String> names = addressesIn(chain);
      // A cluster's alternative names are in all its certificates.
      List<String> own = addressesIn(org.apache.cassandra.security.PEMReader.extractCertificates(Roles.read("server.pem")));
      return all().noneMatch(banned -> names.contains(banned) && !own.contains(banned));
    } catch (java.security.GeneralSecurityException error) {
      throw new IllegalStateException(error);
    }
  }

  private static List<String> addressesIn(Certificate[] chain) throws CertificateParsingException {
    return ((X509Certificate) chain[0]).getSubjectAlternativeNames().stream().filter(name -> IP_ADDRESS.equals(name.get(0)))
      .map(name -> InetAddresses.toAddrString(InetAddresses.forString((String) name.get(1)))).toList();
  }
}
