package holdfast;

import java.io.*;
import java.nio.file.*;
import java.util.*;
import org.apache.cassandra.gms.*;
import org.apache.cassandra.locator.InetAddressAndPort;
import org.apache.cassandra.service.StorageService;
import static java.nio.file.StandardOpenOption.*;

/**
 * Counts the seconds that this server has run without each member, and shuts out one that has missed deletions which are forgotten by now.
 * That also catches a member that was cut off or kept crashing, whose own files look recent. A short return takes back only a part of the count.
 */
class Absences {
  // The limit is the default gc_grace_seconds.
  static final long TICK_SECONDS = 5, RECOVERY_FACTOR = 100, LIMIT = 864000;
  private static final Path FOLDER = Path.of("absences"), DRAFT = Path.of("absences.new");

  static Map<String, Long> seconds() {
    Map<String, Long> found = new TreeMap<>();
    for (String address : Objects.requireNonNullElse(FOLDER.toFile().list(), new String[0])) {
      try {
        found.put(address, Long.parseLong(Files.readString(FOLDER.resolve(address)).trim()));
      } catch (NoSuchFileException removedMeanwhile) {
        continue;
      } catch (IOException | NumberFormatException error) {
        report(error);
      }
    }
    return found;
  }

  static java.util.stream.Stream<String> shutOut() {
    return seconds().entrySet().stream().filter(each -> each.getValue() >= LIMIT).map(each -> each.getKey());
  }

  static void tick() {
    Map<String, Long> left = seconds();
    try {
      for (InetAddressAndPort member : StorageService.instance.getTokenMetadata().getAllMembers()) {
        EndpointState gossip = Gossiper.instance.getEndpointStateForEndpoint(member);
        String address = Status.text(member);
        long before = left.getOrDefault(address, 0L);
        long now = before >= LIMIT ? before : before + TICK_SECONDS * (gossip != null && gossip.isAlive() ? -RECOVERY_FACTOR : 1);
        if (now <= 0 || member.equals(org.apache.cassandra.utils.FBUtilities.getBroadcastAddressAndPort())) continue;
        left.remove(address);
        if (now == before) continue;
        Files.writeString(DRAFT, String.valueOf(now), CREATE, TRUNCATE_EXISTING, WRITE, DSYNC);
        Files.move(DRAFT, Files.createDirectories(FOLDER).resolve(address), StandardCopyOption.ATOMIC_MOVE);
      }
      for (String address : left.keySet()) Files.deleteIfExists(FOLDER.resolve(address));
    } catch (IOException error) {
      report(error);
    }
  }

  /** A scheduled task that throws never runs again. */
  private static void report(Exception error) {
    org.slf4j.LoggerFactory.getLogger(Absences.class).error("The absences of members cannot be counted.", error);
  }
}
