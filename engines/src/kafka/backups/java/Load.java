package holdfast;

import java.io.*;
import java.nio.ByteBuffer;
import java.util.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Sends the messages of an object on standard input to their partitions. Each must get the offset after its predecessor's. */
class Load {
  static class State {
    List<Target> targets;
    /** The size of the largest frame. */
    int largest;
    boolean readsBack;
  }

  /** See `Target` in load.ts. */
  static class Target {
    String topic, compression;
    int index;
    long start, bytesLeft, next, messages, oldest;
    List<Step.Piece> pieces;
    List<Long> positions, translated;
    transient Step.Piece piece;
    transient long first, frames, lastOffset = -1, sentChecksum, readChecksum;

    TopicPartition partition() {
      return new TopicPartition(topic, index);
    }
  }

  final Step step;
  final State state;
  final Map<Integer, Target> byTrack = new HashMap<>();
  final Map<String, Producer<byte[], byte[]>> byCompression = new HashMap<>();

  Load(Step step, State state) {
    this.step = step;
    this.state = state;
    for (var target : state.targets) {
      target.first = target.next;
      for (var piece : target.pieces) if (piece.object.equals(step.object())) byTrack.put((target.piece = piece).track, target);
    }
  }

  State run() throws IOException {
    var input = new BufferedInputStream(new FileInputStream(FileDescriptor.in), Step.MIB);
    var frame = ByteBuffer.allocate(Step.MIB);
    while (input.readNBytes(frame.array(), 0, 4) == 4) {
      int bytes = frame.clear().getInt();
      if (bytes > frame.capacity()) frame = ByteBuffer.allocate(bytes);
      if (input.readNBytes(frame.array(), 0, bytes) < bytes) throw new EOFException("The object ends within a message.");
      var target = byTrack.get(frame.clear().limit(bytes).getInt());
      if (target != null) take(target, frame.getLong(), frame);
    }
    for (var producer : byCompression.values()) producer.flush();
    for (var target : byTrack.values()) {
      if (target.frames == target.piece.messages && target.lastOffset + 1 == target.piece.end) continue;
      Step.stop(Step.DAMAGED, "%s has %d messages of %s instead of %d.".formatted(step.object(), target.frames, target.partition(), target.piece.messages));
    }
    if (state.readsBack) readBack();
    return state;
  }

  void take(Target target, long offset, ByteBuffer frame) {
    if (offset <= target.lastOffset) Step.stop(Step.DAMAGED, "%s has the messages of %s out of order.".formatted(step.object(), target.partition()));
    target.lastOffset = offset;
    target.frames++;
    if (offset < target.start) return;
    target.messages++;
    var message = Message.read(frame);
    if (target.bytesLeft <= 0) return;
    target.bytesLeft -= frame.limit();
    while (target.translated.size() < target.positions.size() && target.positions.get(target.translated.size()) <= offset) target.translated.add(target.next);
    // The producer cannot send a message without a time.
    send(target, message.time() < 0 ? new Message(System.currentTimeMillis(), message.key(), message.value(), message.headers()) : message);
  }

  void send(Target target, Message message) {
    long expected = target.next++;
    target.oldest = Math.min(target.oldest, message.time());
    if (state.readsBack) target.sentChecksum = message.checksum(target.sentChecksum);
    var record = new ProducerRecord<>(target.topic, target.index, message.time(), message.key(), message.value(), message.headers());
    byCompression.computeIfAbsent(target.compression, this::producer).send(record, (stored, error) -> {
      if (error != null) Step.stop(Step.FAILED, "%s did not take a message: %s".formatted(target.partition(), error));
      if (!stored.hasOffset() || stored.offset() == expected) return;
      Step.stop(Step.FAILED, "A message got offset %d of %s instead of %d.".formatted(stored.offset(), target.partition(), expected));
    });
  }

  Producer<byte[], byte[]> producer(String compression) {
    var settings = (Properties) step.client().clone();
    int patienceMs = (int) Step.PATIENCE.toMillis();
    settings.putAll(Map.of("acks", "all", "enable.idempotence", true, "delivery.timeout.ms", patienceMs, "max.block.ms", patienceMs));
    // A partition accepts any first batch of a producer, also one that has overtaken another.
    settings.put("max.in.flight.requests.per.connection", 1);
    settings.putAll(Map.of("compression.type", compression, "batch.size", Step.MIB / 2, "linger.ms", 50));
    settings.putAll(Map.of("max.request.size", 4 * Step.MIB + state.largest, "buffer.memory", 40L * Step.MIB + state.largest));
    return new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
  }

  void readBack() {
    var unread = new HashMap<TopicPartition, Target>();
    for (var target : byTrack.values()) if (target.next > target.first) unread.put(target.partition(), target);
    var consumer = step.consumer(state.largest);
    consumer.assign(unread.keySet());
    unread.forEach((partition, target) -> consumer.seek(partition, target.first));
    while (!unread.isEmpty()) {
      var records = consumer.poll(Step.PATIENCE);
      if (records.nextOffsets().isEmpty()) Step.stop(Step.FAILED, "The server returns no messages of %s.".formatted(unread.keySet().iterator().next()));
      for (var partition : records.partitions()) {
        var target = unread.get(partition);
        for (var record : records.records(partition)) target.readChecksum = Message.of(record).checksum(target.readChecksum);
        if (records.nextOffsets().get(partition).offset() < target.next) continue;
        if (target.readChecksum != target.sentChecksum) Step.stop(Step.FAILED, "The server returns other messages of %s than it got.".formatted(partition));
        unread.remove(partition);
      }
    }
  }
}
