package holdfast;

import com.fasterxml.jackson.annotation.JsonAutoDetect.Visibility;
import com.fasterxml.jackson.annotation.PropertyAccessor;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.*;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * One run, which writes or reads one object. It continues the state that the former run has left in a file, and leaves its own in another.
 * Arguments: `save` or `load`, the clients' settings, the brokers, the object's name, and the two files.
 */
public record Step(Properties client, String object) {
  /** Longer than an election or a broker's restart. */
  static final Duration PATIENCE = Duration.ofMinutes(5);
  /** Exit codes. */
  static final int FAILED = 1, DAMAGED = 7;
  static final int MIB = 1 << 20;

  /** What one object holds of one partition: the frames with this track. `end` follows their last offset. */
  static class Piece {
    String object;
    int track;
    long messages, bytes, end;
  }

  public static void main(String[] arguments) {
    try (var settings = new FileInputStream(arguments[1])) {
      var step = new Step(new Properties(), arguments[3]);
      step.client.load(settings);
      step.client.putAll(Map.of("bootstrap.servers", arguments[2], "client.id", "holdfast-backup", "enable.metrics.push", "false"));
      step.client.putAll(Map.of("receive.buffer.bytes", "-1", "send.buffer.bytes", "-1"));
      var json = new ObjectMapper().setVisibility(PropertyAccessor.FIELD, Visibility.ANY);
      var before = new File(arguments[4]);
      Object after = arguments[0].equals("save")
          ? new Save(step, json.readValue(before, Save.State.class)).run()
          : new Load(step, json.readValue(before, Load.State.class)).run();
      json.writeValue(new File(arguments[5]), after);
      Runtime.getRuntime().halt(0);
    } catch (Throwable error) {
      stop(FAILED, error + (error.getCause() == null ? "" : ": " + error.getCause()));
    }
  }

  /** Ends at once, so that a producer sends nothing after a message that has failed. */
  static void stop(int code, String why) {
    System.err.println(why);
    Runtime.getRuntime().halt(code);
  }

  /** Reads committed messages, and throws when its position is no longer in the log. */
  Consumer<byte[], byte[]> consumer(long messageBytesMax) {
    var settings = (Properties) client.clone();
    settings.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "none", "allow.auto.create.topics", "false"));
    settings.putAll(Map.of("fetch.max.bytes", 8 * MIB, "max.partition.fetch.bytes", 2 * MIB, "fetch.max.wait.ms", 50));
    // A poll decompresses all of its messages.
    settings.put("max.poll.records", (int) Math.max(1, Math.min(500, 128L * MIB / Math.max(1, messageBytesMax))));
    return new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
  }
}
