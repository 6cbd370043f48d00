import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.*;
import java.net.URLDecoder;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** Writes and reads whole messages with Kafka's client. Reads `REQUEST PROPERTIES VERB JSON`, and prints `REQUEST ok JSON` or `REQUEST failed ERROR`. */
public class Messages {
  static final ObjectMapper JSON = new ObjectMapper();
  static final Map<String, Producer<String, String>> TRANSACTIONS = new HashMap<>();

  public record Message(int partition, Long offset, Long time, String key, String value, List<List<String>> headers) {}

  public record Request(String topic, int count, Map<String, String> settings, List<Message> messages, String name) {}

  public static void main(String[] arguments) {
    new BufferedReader(new InputStreamReader(System.in)).lines().forEach(Messages::answer);
    System.exit(0);
  }

  static void answer(String line) {
    var words = Arrays.stream(line.split(" ")).map(word -> URLDecoder.decode(word, UTF_8)).toList();
    try {
      var settings = new Properties();
      settings.load(new StringReader(words.get(1)));
      System.out.println(words.get(0) + " ok " + JSON.writeValueAsString(run(settings, words.get(2), JSON.readValue(words.get(3), Request.class))));
    } catch (Throwable error) {
      System.out.println(words.get(0) + " failed " + error.toString().replace('\n', ' '));
    }
  }

  static Object run(Properties settings, String verb, Request request) throws Exception {
    if (verb.equals("send")) return send(settings, request);
    if (verb.equals("read")) return read(settings, request.topic);
    if (verb.equals("commit") || verb.equals("abort")) return end(request.name, verb);
    try (var admin = Admin.create(settings)) {
      var first = new TopicPartition(request.topic, 0);
      var answer = switch (verb) {
        case "drop" -> admin.deleteTopics(List.of(request.topic)).all();
        case "widen" -> admin.createPartitions(Map.of(request.topic, NewPartitions.increaseTo(request.count))).all();
        case "position" -> admin.listConsumerGroupOffsets(request.name).partitionsToOffsetAndMetadata()
            .thenApply(all -> List.of(all.get(first).offset(), all.get(first).metadata()));
        case "share-position" -> admin.listShareGroupOffsets(Map.of(request.name, new ListShareGroupOffsetsSpec())).all()
            .thenApply(all -> all.get(request.name).get(first).startOffset());
        default -> throw new IllegalArgumentException(verb);
      };
      return answer.get();
    }
  }

  /** With a name, in a transaction that stays open. Returns the offsets. */
  static List<Long> send(Properties settings, Request request) throws Exception {
    settings.putAll(Map.of("max.request.size", "20000000", "max.in.flight.requests.per.connection", "1"));
    settings.putAll(request.settings);
    if (request.name != null) settings.putAll(Map.of("transactional.id", request.name, "transaction.timeout.ms", "900000"));
    var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    try {
      if (request.name != null) {
        TRANSACTIONS.put(request.name, producer);
        producer.initTransactions();
        producer.beginTransaction();
      }
      var sent = new ArrayList<Future<RecordMetadata>>();
      for (var message : request.messages) {
        var record = new ProducerRecord<>(request.topic, message.partition, message.time, message.key, message.value);
        for (var header : message.headers) record.headers().add(header.get(0), header.get(1) == null ? null : header.get(1).getBytes(UTF_8));
        sent.add(producer.send(record));
      }
      var offsets = new ArrayList<Long>();
      for (var each : sent) offsets.add(each.get().offset());
      return offsets;
    } finally {
      if (request.name == null) producer.close();
    }
  }

  static boolean end(String transaction, String verb) {
    try (var producer = TRANSACTIONS.remove(transaction)) {
      if (verb.equals("commit")) producer.commitTransaction();
      else producer.abortTransaction();
      return true;
    }
  }

  /** The committed messages, by partition. Long values are given by their length and hash. */
  static List<Message> read(Properties settings, String topic) throws TimeoutException {
    settings.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest", "fetch.max.wait.ms", "20"));
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      var partitions = consumer.partitionsFor(topic).stream().map(each -> new TopicPartition(topic, each.partition())).toList();
      consumer.assign(partitions);
      var ends = consumer.endOffsets(partitions);
      var messages = new ArrayList<Message>();
      var deadline = System.nanoTime() + Duration.ofMinutes(2).toNanos();
      while (partitions.stream().anyMatch(each -> consumer.position(each) < ends.get(each))) {
        if (System.nanoTime() > deadline) throw new TimeoutException("Did not reach the end of " + topic);
        for (var each : consumer.poll(Duration.ofMillis(100))) {
          var headers = new ArrayList<List<String>>();
          for (var header : each.headers()) headers.add(Arrays.asList(header.key(), header.value() == null ? null : new String(header.value(), UTF_8)));
          var value = each.value() == null || each.value().length() < 100 ? each.value() : each.value().length() + " " + each.value().hashCode();
          messages.add(new Message(each.partition(), each.offset(), each.timestamp(), each.key(), value, headers));
        }
      }
      messages.sort(Comparator.comparing(Message::partition));
      return messages;
    }
  }
}
