package holdfast;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.util.*;
import java.util.zip.CRC32C;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.internals.RecordHeader;

/**
 * An object of a backup is a series of frames, which later releases must still read. Numbers are big-endian. A frame has the length of its rest (4 bytes),
 * a track (4), the message's offset (8), its time (8), key, value, the number of its headers (4), and each header's name and value.
 * Keys, values and names follow their length (4), which is -1 for null.
 */
record Message(long time, byte[] key, byte[] value, List<Header> headers) {
  /** Of the track and the offset. */
  static final int PLACE_BYTES = 12;

  static Message of(ConsumerRecord<byte[], byte[]> record) {
    return new Message(record.timestamp(), record.key(), record.value(), Arrays.asList(record.headers().toArray()));
  }

  static Message read(ByteBuffer from) {
    var message = new Message(from.getLong(), field(from), field(from), new ArrayList<>());
    for (int left = from.getInt(); left > 0; left--) message.headers.add(new RecordHeader(new String(field(from), UTF_8), field(from)));
    return message;
  }

  void write(ByteBuffer to) {
    to.putLong(time);
    put(to, key);
    put(to, value);
    to.putInt(headers.size());
    for (var header : headers) {
      put(to, header.key().getBytes(UTF_8));
      put(to, header.value());
    }
  }

  int bytes() {
    int bytes = 12 + bytesOf(key) + bytesOf(value);
    for (var header : headers) bytes += bytesOf(header.key().getBytes(UTF_8)) + bytesOf(header.value());
    return bytes;
  }

  /** Continues a checksum that depends on the order of the messages. */
  long checksum(long ofEarlier) {
    var all = ByteBuffer.allocate(bytes());
    write(all);
    var own = new CRC32C();
    own.update(all.flip());
    return 31 * ofEarlier + own.getValue();
  }

  private static int bytesOf(byte[] field) {
    return 4 + (field == null ? 0 : field.length);
  }

  private static void put(ByteBuffer to, byte[] field) {
    if (field == null) to.putInt(-1);
    else to.putInt(field.length).put(field);
  }

  private static byte[] field(ByteBuffer from) {
    int length = from.getInt();
    if (length < 0) return null;
    var field = new byte[length];
    from.get(field);
    return field;
  }
}
