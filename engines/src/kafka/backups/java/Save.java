package holdfast;

import java.io.*;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ExecutionException;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.*;

/** Writes messages to descriptor 3, until all partitions are read or the object is full. */
class Save {
  /** Bounds the memory of the consumer, and later of the producer. */
  static final int PARTITIONS_AT_ONCE = 64;
  static final int RESTARTS_MAX = 3;
  static final Duration IDLE = Duration.ofSeconds(5);

  static class State {
    List<Log> logs;
    long objectBytesMax, messageBytesMax;
    /** Until this time, open transactions are waited for. */
    long waitsUntil;
  }

  /** See `OpenLog` in logs.ts. */
  static class Log {
    String topic, topicId, state;
    int index, epoch, largest;
    boolean isCompacted, fearsGaps;
    long start, end, goal;
    List<Step.Piece> pieces;
    transient Step.Piece piece;
    transient long leastLag = Long.MAX_VALUE;
    transient int restarts;
  }

  final Step step;
  final State state;
  final Consumer<byte[], byte[]> consumer;
  final OutputStream output = new FileOutputStream("/dev/fd/3");
  final ByteBuffer buffer = ByteBuffer.allocate(Step.MIB);
  final Map<TopicPartition, Log> open = new HashMap<>();
  /** Those to be read again from their start. */
  final Set<TopicPartition> broken = new HashSet<>();
  Admin admin;
  long writtenBytes, advancedAt;
  int tracks;

  Save(Step step, State state) throws IOException {
    this.step = step;
    this.state = state;
    consumer = step.consumer(state.messageBytesMax);
  }

  State run() throws Exception {
    var left = state.logs.stream().filter(log -> log.state.equals("open")).iterator();
    while (left.hasNext() && writtenBytes < state.objectBytesMax) {
      while (left.hasNext() && open.size() < PARTITIONS_AT_ONCE) {
        var log = left.next();
        open.put(new TopicPartition(log.topic, log.index), log);
      }
      readOpen();
    }
    flush();
    return state;
  }

  void readOpen() throws Exception {
    boolean isPlaced = false;
    long lookedAt = advancedAt = System.nanoTime();
    while (!open.isEmpty() && writtenBytes < state.objectBytesMax) {
      try {
        isPlaced &= broken.isEmpty();
        if (!isPlaced) place();
        isPlaced = true;
        closeFinished();
        if (!open.isEmpty()) write(consumer.poll(Duration.ofMillis(100)));
      } catch (org.apache.kafka.clients.consumer.OffsetOutOfRangeException error) {
        broken.addAll(error.partitions());
      } catch (TimeoutException awaited) {
        // A partition has no leader, or its topic was deleted. The next lines end the wait.
      }
      if (System.nanoTime() - Math.max(lookedAt, advancedAt) < IDLE.toNanos()) continue;
      closeStuck(isPlaced && broken.isEmpty());
      lookedAt = System.nanoTime();
    }
  }

  /** With the leader's epoch, the consumer finds out whether the log was truncated below a position. It asks only a leader that it knows. */
  void place() {
    consumer.assign(open.keySet());
    broken.retainAll(open.keySet());
    var starts = consumer.beginningOffsets(broken, IDLE);
    // The ends come last: the consumer counts its lag from whichever offset it has asked for, until the partition changes.
    var ends = consumer.endOffsets(open.keySet(), IDLE);
    for (var partition : broken) restart(open.get(partition), starts.get(partition), ends.get(partition));
    broken.clear();
    open.forEach((partition, log) -> consumer.seek(partition, new OffsetAndMetadata(log.end, log.epoch < 0 ? Optional.empty() : Optional.of(log.epoch), "")));
  }

  /** What was saved so far has been deleted or truncated, or may lack a tombstone. */
  static void restart(Log log, long start, long end) {
    if (end < log.end) log.goal = end;
    // Retention may be faster than this reader, which then stops following the end.
    else if (log.restarts++ < RESTARTS_MAX) log.goal = Math.max(log.goal, end);
    log.fearsGaps = false;
    log.start = log.end = start;
    log.epoch = -1;
    log.pieces.clear();
    log.piece = null;
    log.leastLag = Long.MAX_VALUE;
  }

  /** Compaction may have removed a message, before it was read, for a successor beyond the goal. So a compacted log is read to its present end. */
  void closeFinished() {
    try {
      open.forEach((partition, log) -> {
        if (log.end < log.goal) return;
        // Waits for the check of the epoch.
        consumer.position(partition, IDLE);
        long lag = log.isCompacted ? consumer.currentLag(partition).orElse(Long.MAX_VALUE) : 0;
        if (lag < log.leastLag) advancedAt = System.nanoTime();
        log.leastLag = Math.min(lag, log.leastLag);
        if (lag <= 0) log.state = "read";
      });
    } finally {
      dropClosed();
    }
  }

  void closeStuck(boolean isPlaced) throws Exception {
    var topicIds = topicIds();
    open.forEach((partition, log) -> {
      boolean isBlocked = isPlaced && log.end < log.goal && consumer.currentLag(partition).orElse(1) == 0;
      if (topicIds.isPresent() && !topicIds.get().contains(log.topicId)) log.state = "deleted";
      else if (isBlocked && System.currentTimeMillis() > state.waitsUntil) log.state = "blocked";
    });
    dropClosed();
    if (System.nanoTime() - advancedAt < Step.PATIENCE.toNanos()) return;
    var names = open.keySet().stream().limit(3).map(Object::toString).collect(Collectors.joining(", "));
    Step.stop(Step.FAILED, "For %d minutes, the backup has not come closer to the end of %s.".formatted(Step.PATIENCE.toMinutes(), names));
  }

  /** Empty while no broker answers. */
  Optional<Set<String>> topicIds() throws Exception {
    if (admin == null) admin = Admin.create(step.client());
    try {
      var topics = admin.listTopics(new ListTopicsOptions().timeoutMs((int) IDLE.toMillis())).listings().get();
      return Optional.of(topics.stream().map(topic -> topic.topicId().toString()).collect(Collectors.toSet()));
    } catch (ExecutionException error) {
      if (error.getCause() instanceof RetriableException) return Optional.empty();
      throw error;
    }
  }

  void dropClosed() {
    if (!open.values().removeIf(log -> !log.state.equals("open"))) return;
    consumer.assign(open.keySet());
    advancedAt = System.nanoTime();
  }

  void write(ConsumerRecords<byte[], byte[]> records) throws IOException {
    // A next offset is also beyond the markers of transactions, and beyond aborted messages.
    for (var entry : records.nextOffsets().entrySet()) {
      var log = open.get(entry.getKey());
      var next = entry.getValue();
      var own = records.records(entry.getKey());
      if (log.fearsGaps && next.offset() - log.end > own.size()) {
        broken.add(entry.getKey());
        continue;
      }
      for (var record : own) write(log, record.offset(), Message.of(record));
      if (log.end < log.goal) advancedAt = System.nanoTime();
      log.end = next.offset();
      log.epoch = next.leaderEpoch().orElse(log.epoch);
    }
  }

  void write(Log log, long offset, Message message) throws IOException {
    if (log.piece == null) {
      log.pieces.add(log.piece = new Step.Piece());
      log.piece.object = step.object();
      log.piece.track = tracks++;
    }
    int bytes = 4 + Message.PLACE_BYTES + message.bytes();
    if (bytes > buffer.remaining()) flush();
    var frame = bytes > buffer.capacity() ? ByteBuffer.allocate(bytes) : buffer;
    message.write(frame.putInt(bytes - 4).putInt(log.piece.track).putLong(offset));
    if (frame != buffer) output.write(frame.array());
    log.piece.messages++;
    log.piece.bytes += bytes;
    log.piece.end = offset + 1;
    log.largest = Math.max(log.largest, bytes);
    writtenBytes += bytes;
  }

  void flush() throws IOException {
    output.write(buffer.array(), 0, buffer.position());
    buffer.clear();
  }
}
